using System.Diagnostics;
using System.Text;
using LogCluster.Harness.Clients;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>
/// A node with 1 GiB of memory and a disk of 1 GiB serves a quiet tenant beside a <see cref="HostileTenant"/>. Prints Markdown.
/// </summary>
internal static class NeighborSuite
{
    private const int Port = 24_692;
    private const int MetricsPort = Port + 2;
    private const int AmqpPort = Port + 3;
    private const int LimitMegabytes = 1_024;
    private const int DiskMegabytes = 1_024;
    private const string Quiet = "quiet";

    /// <summary>
    /// False if the node exceeds its memory or reports a failure. Throws if it refuses the quiet tenant or loses its message.
    /// </summary>
    public static async Task<bool> RunAsync(string server, TimeSpan duration)
    {
        Environment.SetEnvironmentVariable("DOTNET_GCHeapHardLimit", $"{LimitMegabytes * 3 / 4 << 20:x}");
        await using var disk = await SmallDisk.CreateAsync(DiskMegabytes);
        if (!disk.IsMounted)
            Console.WriteLine("Without the right to mount a file system, the node's disk is not small.\n");
        await using var node = new LogClusterBroker(server, Port) { Settings = SettingsOn(disk) };
        node.Start();
        Environment.SetEnvironmentVariable("DOTNET_GCHeapHardLimit", null);
        (await CrowdClient.ConnectAsync(Port)).Dispose();
        await CreateTenantsAsync();
        using var quiet = await AmqpSocket.ConnectAsync("127.0.0.1", AmqpPort, HostileTenant.AccountOf(Quiet));
        await quiet.DeclareAsync(Quiet, "classic");
        await quiet.SelectConfirmsAsync();
        await quiet.ConsumeAsync(Quiet, prefetch: 10);
        await ServeQuietlyAsync(quiet, TimeSpan.FromSeconds(1));

        Console.WriteLine(
            "| the neighbour | the quiet tenant: 99 %, longest | 99 % to its own | resident MiB (peak) | disk MiB, most | CPU "
                + "| budgets: MiB taken at the end, used up |\n|---|---|---|---|---|---|---|"
        );
        string[][] phases =
        [
            [],
            .. HostileTenant.Attacks.Select(attack => new[] { attack }),
            HostileTenant.Attacks,
            [],
        ];
        var (fits, ownMs) = (true, (double?)null);
        foreach (var attacks in phases)
        {
            using var hostile = attacks is [] ? null : HostileTenant.Start(AmqpPort, attacks);
            var (metricsBefore, before, clock) = (await NodeMetrics.ReadAsync(MetricsPort), node.Figures, Stopwatch.StartNew());
            var serving = ServeQuietlyAsync(quiet, duration / phases.Length);
            var diskBytes = await WatchDiskAsync(disk, serving);
            var (latencies, after, metrics) = (await serving, node.Figures, await NodeMetrics.ReadAsync(MetricsPort));
            if (hostile is { HasEnded: true })
                throw new IOException($"The hostile tenant has ended by itself: {hostile.LastLines}");
            var name = attacks switch
            {
                [] => ownMs is null ? "not there yet" : "gone",
                [var only] => only,
                _ => "all of these at once",
            };
            ownMs ??= latencies.At(0.99);
            Console.WriteLine(
                $"| {name} | {latencies.At(0.99):F1}, {latencies.At(1):F0} ms | {latencies.At(0.99) / ownMs:F1} "
                    + $"| {after.ResidentMegabytes:F0} ({after.PeakMegabytes:F0}) | {diskBytes >> 20} "
                    + $"| {(after.CpuSeconds - before.CpuSeconds) / clock.Elapsed.TotalSeconds:P0} "
                    + $"| {metrics.TakenBytes / (1 << 20):F0} {metrics.ShortagesSince(metricsBefore)} |"
            );
            metrics.Failures.ForEach(Console.Error.WriteLine);
            fits &= after.PeakMegabytes <= LimitMegabytes && metrics.Failures is [];
        }

        return fits;
    }

    private static string[] SettingsOn(SmallDisk disk) =>
        [
            $"log.dirs={disk.Path}/data",
            $"listeners=PLAINTEXT://127.0.0.1:{Port},CLIENT://127.0.0.1:{Port + 4}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT",
            "inter.broker.listener.name=PLAINTEXT",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS",
            $"logcluster.http.listener=127.0.0.1:{MetricsPort}",
            $"amqp.listeners=CLIENT://127.0.0.1:{AmqpPort}",
            $"amqp.virtual.hosts=/,{Quiet},{HostileTenant.Name}",
        ];

    private static async Task CreateTenantsAsync()
    {
        foreach (var tenant in new[] { Quiet, HostileTenant.Name })
            await new Tool(Executables.Logctl, "-b", $"127.0.0.1:{Port}", "tenants", "create", tenant, "--new-password-file", "-").RunAsync(
                write: input => input.WriteAsync(Encoding.ASCII.GetBytes(HostileTenant.AccountOf(tenant).Password)).AsTask()
            );
    }

    /// <summary>About a hundred messages per second, one at a time. Each is timed until it is both confirmed and delivered.</summary>
    private static async Task<Latencies> ServeQuietlyAsync(AmqpSocket client, TimeSpan duration)
    {
        var (latencies, message, deliveredCount) = (new Latencies(), AmqpSocket.Template(Quiet, bodyBytes: 1_000), client.PublishedCount);
        client.OnDelivery = delivery =>
        {
            if (delivery.Number != deliveredCount++)
                throw new IOException($"The quiet tenant got message {delivery.Number} in place of {deliveredCount - 1}.");
            client.Acknowledge(delivery);
        };
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < duration; await Task.Delay(10))
        {
            var started = Stopwatch.GetTimestamp();
            client.Publish(message, client.PublishedCount);
            await client.UntilAsync(() => Math.Min(deliveredCount, client.ConfirmedCount) == client.PublishedCount);
            latencies.Add(Stopwatch.GetElapsedTime(started));
        }

        return latencies;
    }

    /// <summary>Returns the most bytes that were in use.</summary>
    private static async Task<long> WatchDiskAsync(SmallDisk disk, Task until)
    {
        var (drive, usedMax) = (new DriveInfo(disk.Path), 0L);
        for (; !until.IsCompleted; await Task.Delay(100))
            usedMax = Math.Max(usedMax, drive.TotalSize - drive.AvailableFreeSpace);
        return usedMax;
    }
}
