# Runs libcluster's Kubernetes strategy. With "print", it prints the names that it finds and does not connect.
[libraries, action, port, account, mode, lookup] = System.argv()
Enum.each(Path.wildcard("#{libraries}/*/ebin"), &Code.prepend_path/1)
for app <- [:inets, :ssl, :telemetry], do: {:ok, _} = Application.ensure_all_started(app)

defmodule Printer do
  def connect(name), do: IO.puts("found #{name}") == :ok
end

# The chroot of another OTP release may have no hosts file.
:inet_db.add_host({127, 0, 0, 1}, [~c"localhost"])
:inet_db.set_lookup([:file, :native])

# libcluster appends the cluster's domain to the server's name, unless the name ends with it.
System.put_env("CLUSTER_DOMAIN", port)

topology = [
  strategy: Cluster.Strategy.Kubernetes,
  connect: if(action == "print", do: {Printer, :connect, []}, else: {:net_kernel, :connect_node, []}),
  config: [
    # On OTP 25, libcluster cannot match an IP address with the certificate.
    kubernetes_master: "localhost:#{port}",
    kubernetes_service_account_path: account,
    kubernetes_selector: "app=shop",
    kubernetes_node_basename: "shop",
    kubernetes_service_name: "nodes",
    kubernetes_cluster_name: "east",
    polling_interval: 200
  ]
]

topologies =
  for mode <- String.split(mode, ",", trim: true), lookup <- String.split(lookup, ",") do
    settings = [mode: String.to_atom(mode), kubernetes_ip_lookup_mode: String.to_atom(lookup)]
    {:"#{mode}_#{lookup}", Keyword.update!(topology, :config, &(settings ++ &1))}
  end

:net_kernel.monitor_nodes(true)
{:ok, _} = Cluster.Supervisor.start_link([topologies])
IO.puts("started")

receive do
  {:nodeup, name} -> IO.puts("nodeup #{name}")
end

IO.read(:line)
