apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels:
      app: shop
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app: shop
    spec:
      # Longer than `drain` in server.ts, or Kubernetes can kill running steps.
      terminationGracePeriodSeconds: 30
      containers:
        - name: shop
          image: shop:1
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: BEAMISH_COOKIE
              valueFrom:
                secretKeyRef:
                  name: shop
                  key: cookie
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: shop
                  key: database-url
          ports:
            - containerPort: 9464
          # Does not depend on the database: a restart of the pod would not bring that back.
          livenessProbe:
            httpGet:
              path: /live
              port: 9464
          readinessProbe:
            httpGet:
              path: /ready
              port: 9464
            periodSeconds: 2
