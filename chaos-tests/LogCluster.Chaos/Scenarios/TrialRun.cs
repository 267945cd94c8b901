using Confluent.Kafka;
using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

/// <summary>Runs a scenario on a new cluster under load, and writes its history.</summary>
internal static class TrialRun
{
    private static readonly TimeSpan ConvergenceMax = TimeSpan.FromSeconds(60);

    /// <summary>Beyond the limit, so that the history says how long it took.</summary>
    private static readonly TimeSpan ConvergenceWatch = 1.5 * ConvergenceMax;

    /// <summary>Everything is kept in <paramref name="directory"/>. Returns the path of the history.</summary>
    public static async Task<string> RunAsync(Scenario scenario, Product product, Network network, int seed, string directory)
    {
        Directory.CreateDirectory(directory);
        var path = Path.Combine(directory, "history.jsonl");
        using var history = new HistoryWriter(path);
        history.Add(
            new Trial(
                scenario.Name,
                product.Name,
                seed,
                HistoryWriter.NowMs,
                (long)scenario.SilenceMax.TotalMilliseconds,
                (long)ConvergenceMax.TotalMilliseconds
            )
        );
        try
        {
            await using var bucket = scenario.NeedsBucket ? await MinioProcess.StartAsync(Network.AddressOf(Network.Clients)) : null;
            string[] ofBucket = bucket is null ? [] : [bucket.Setting];
            string[] settings = [.. scenario.BaseSettings, .. scenario.Settings, .. ofBucket];
            await using var cluster = await Cluster.StartAsync(
                product,
                network,
                directory,
                scenario.Storage,
                scenario.IsSecured,
                settings,
                history
            );
            await using var second = scenario is Standby standby
                ? await Cluster.StartAsync(
                    product,
                    network,
                    directory,
                    standby.StandbyStorage,
                    isSecured: false,
                    settings,
                    history,
                    isSecond: true
                )
                : null;
            using var pair = second is null ? null : await StandbyPair.StartAsync(cluster, second, history);
            (cluster.Bucket, cluster.Pair) = (bucket, pair);
            try
            {
                await RunAsync(scenario, product, cluster, new Random(seed), history);
                if (product is OwnProduct)
                    await FinalState.VerifyFilesAsync(cluster, history);
            }
            finally
            {
                await cluster.KeepDataAsync();
            }
        }
        catch (Exception e)
            when (e is TimeoutException or KafkaException or IOException or InvalidOperationException or OperationCanceledException)
        {
            history.Add(new Interrupted(HistoryWriter.NowMs, e.Message));
            await network.HealAsync();
        }

        return path;
    }

    private static async Task RunAsync(Scenario scenario, Product product, Cluster cluster, Random random, HistoryWriter history)
    {
        if (scenario is Amqp amqp)
        {
            await using var clients = await amqp.StartClientsAsync(cluster, history);
            await InjectAsync(scenario, cluster, random, history);
            await clients.StopAsync();
            return;
        }

        using var balancer = scenario is Gateway ? await Gateway.StartBalancerAsync(cluster) : null;
        var bootstrap = balancer is null ? cluster.Pair?.Bootstrap ?? cluster.Bootstrap : Gateway.Address;
        await using var workload = await Workload.StartAsync(cluster, bootstrap, history);
        await using var queue = product is OwnProduct ? await QueueClients.StartAsync(bootstrap) : null;
        await using var exchange = product is OwnProduct ? await ExchangeClient.StartAsync(bootstrap, history) : null;
        await scenario.PrepareAsync(cluster);
        await InjectAsync(scenario, cluster, random, history);
        await Task.WhenAll(
            workload.StopAsync(1.2 * scenario.SilenceMax),
            queue?.StopAsync(history, 2 * scenario.SilenceMax) ?? Task.CompletedTask,
            exchange?.StopAsync(scenario.SilenceMax) ?? Task.CompletedTask
        );
        if (cluster.Bucket is not null)
            await FinalState.AwaitEmptyDisksAsync(cluster);
        FinalState.Read(cluster, history);
        await FinalState.CompareReplicasAsync(cluster, history);
    }

    private static async Task InjectAsync(Scenario scenario, Cluster cluster, Random random, HistoryWriter history)
    {
        using var plan = scenario.Plan(cluster, random).GetEnumerator();
        while (await (cluster.Pair?.Primary ?? cluster).BecomesInSyncAsync(ConvergenceWatch))
        {
            history.Add(new ReplicasInSync(HistoryWriter.NowMs));
            await RealTime.PassAsync(scenario.Calm(random));
            if (!plan.MoveNext())
                break;
            await plan.Current.InjectAsync(history);
        }
    }
}
