using LogCluster.Broker;
using LogCluster.CloudStores;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Settings;
using LogCluster.Server.Configuration;
using LogCluster.Server.Containers;
using LogCluster.Server.Http;
using LogCluster.Server.Logging;
using LogCluster.Server.Metrics;
using LogCluster.Storage.Disk;

namespace LogCluster.Server;

/// <summary>Runs one node in this process until a signal or a failure ends it.</summary>
internal static class NodeHost
{
    /// <summary>
    /// How long the process waits for a clean stop after a signal during the start. The recovery of logs after a crash may take minutes.
    /// </summary>
    private static readonly TimeSpan InterruptedStartMax = TimeSpan.FromSeconds(8);

    /// <summary>
    /// Runs the node until it stops, and returns the exit code. Disposes <paramref name="log"/>, which writes its last lines. A second
    /// signal ends the process at once; the next start recovers the logs.
    /// </summary>
    /// <param name="advice">Text for the user when the node is ready; null for none.</param>
    public static async Task<int> RunAsync(NodeConfig config, ConsoleLog log, string? advice)
    {
        using var _ = log;
        using var signals = new StopSignals();
        try
        {
            PoolThreads.Reserve();
            var limits = SystemLimits.Claim();
            BytePool.FitHeap(limits.MemoryBytes, Environment.ProcessorCount);
            // A mistyped address must stop the start, not only the console.
            NodeConsole.AddressOf(config);
            ManagementPort.AddressOf(config);
            RabbitMetricsPort.AddressOf(config);
            RegistryPort.AddressOf(config);
            var rabbit = config.AmqpListeners is [] ? null : RabbitImage.Find(Environment.GetEnvironmentVariables(), hasAmqp: true);
            rabbit?.LogUnserved(config, log.Loggers);
            await using var http = HttpSide.Create(config, log);
            var node = new BrokerNode(
                config,
                new PosixDisk(),
                new TcpNetwork(NetworkOptions(config)),
                TimeProvider.System,
                new Random(),
                log.Loggers,
                http?.Metrics
            )
            {
                Version = ServerVersion.Text,
                Limits = limits,
                CountOpenFiles = ProcessMetrics.CountOpenFiles,
                Modules = ServerModules.Create(rabbit?.InstallationFor(config)),
                OpenCloudStore = CloudStore.Open,
            };
            var managed = new TaskCompletionSource();
            using var readiness = Container.ServeReadiness(
                () =>
                    node.ReasonsNotReady is var reasons && (reasons.Count > 0 || managed.Task.IsCompleted)
                        ? reasons
                        : ["The node is starting."],
                log.Loggers
            );
            if (http is not null)
                await http.StartAsync(node);
            return await RunAsync(node, config, signals, config.LogFormat == "json", advice, managed);
        }
        catch (Exception e) when (e is IOException or InvalidDataException or BrokerConfigurationException)
        {
            await Console.Error.WriteLineAsync(e.Message);
            return 1;
        }
        catch (Exception e)
        {
            await Console.Error.WriteLineAsync($"The node failed unexpectedly: {e}");
            return 1;
        }
    }

    /// <summary>Starts the node and waits for a stop signal or a failure. Returns the exit code.</summary>
    /// <param name="isQuiet">
    /// Whether to omit human-readable startup output, because a program reads stdout and the log has the same information.
    /// </param>
    /// <param name="managed">Completed once the HTTP APIs are listening, which the container health check requires.</param>
    private static async Task<int> RunAsync(
        BrokerNode node,
        NodeConfig config,
        StopSignals signals,
        bool isQuiet,
        string? advice,
        TaskCompletionSource managed
    )
    {
        using var interruption = new CancellationTokenSource();
        // On another thread, because the recovery of logs blocks.
        var start = Task.Run(() => node.StartAsync(Environment.CurrentDirectory, interruption.Token), CancellationToken.None);
        // Do not wait until a node that failed to start has closed everything.
        if (await Task.WhenAny(start, node.Failed, signals.First) is var ended && ended == signals.First)
        {
            await Task.WhenAny(
                Task.WhenAll(interruption.CancelAsync(), start),
                signals.Second,
                Task.Delay(InterruptedStartMax, CancellationToken.None)
            );
            if (start.IsFaulted)
                await start;
            if (!start.IsCompletedSuccessfully)
            {
                Say(start.IsCanceled ? "Stopped during startup" : "Stopped during startup; the next start recovers the logs");
                return signals.Second.IsCompleted ? 1 : 0;
            }
        }

        await ended;
        var management = await ManagementPort.StartAsync(node, config);
        var registry = await RegistryPort.StartAsync(node, config);
        var rabbitMetrics = await RabbitMetricsPort.StartAsync(node, config);
        managed.SetResult();
        var addresses = string.Join(", ", node.Addresses.Select(listener => $"{listener.Name}://{listener.Address}"));
        Say($"LogCluster {ServerVersion.Text} is ready on {addresses} (node {node.Self}, data in {node.DataDirectory})");
        if (advice is not null)
            Say(advice);
        await using (management)
        await using (rabbitMetrics)
        await using (registry)
        await using (await NodeConsole.StartAsync(node, config, ServerVersion.Text))
        {
            if (await Task.WhenAny(signals.First, node.Failed) == node.Failed)
                await node.Failed;
        }

        // On another thread, because a stalled disk blocks it.
        var stop = await Task.WhenAny(Task.Run(node.StopAsync, CancellationToken.None), node.StopStuck, signals.Second);
        if (stop == signals.Second)
        {
            Say("Stopped immediately after a second signal; the next start recovers the logs");
            return 1;
        }

        try
        {
            await stop;
            return 0;
        }
        catch (IOException e)
        {
            throw new IOException($"Stopped, but not everything could be written: {e.Message} The next start checks the logs.", e);
        }

        void Say(string line)
        {
            if (!isQuiet)
                Console.WriteLine(line);
        }
    }

    internal static TcpNetworkOptions NetworkOptions(NodeConfig config) =>
        new()
        {
            FrameBytesMax = config.SocketRequestMaxBytes,
            Backlog = config.SocketListenBacklogSize,
            SendBufferBytes = config.IsGiven("socket.send.buffer.bytes") ? config.SocketSendBufferBytes : -1,
            ReceiveBufferBytes = config.IsGiven("socket.receive.buffer.bytes") ? config.SocketReceiveBufferBytes : -1,
        };
}
