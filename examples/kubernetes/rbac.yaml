# The least rights that `kubernetes()` needs. `db.discovery()` needs none.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-discovery
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-discovery
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: shop-discovery
subjects:
  - kind: ServiceAccount
    name: shop
