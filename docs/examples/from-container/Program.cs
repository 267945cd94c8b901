using System.Diagnostics;
using LogCluster.Testing;

// The arguments are docker or podman, and the image of LogCluster, whose logctl stands for your service.
var (engine, image) = (args[0], args[1]);
var (host, options) =
    engine == "podman" ? ("host.containers.internal", "") : ("host.docker.internal", "--add-host host.docker.internal:host-gateway");

await using var kafka = await TestCluster.StartAsync(new() { NodeCount = 3, HostForContainers = host });
await kafka.CreateTopicAsync("orders", partitions: 3);
foreach (var command in new[] { "produce orders --file /etc/group", "consume orders" })
{
    using var container = Process.Start(
        engine,
        $"run --rm {options} --entrypoint logctl {image} --bootstrap {kafka.BootstrapServersForContainers} {command}"
    );
    await container.WaitForExitAsync();
    Environment.ExitCode |= container.ExitCode;
}
