using LogCluster.Backup.Runtime;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>What an operator does with backups. Node 1 is the coordinator.</summary>
internal static class BackedUpCluster
{
    public const string Address = "s3://bucket/backups";

    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(100);

    public static TestCluster WithBackup(int count, params (string Key, string Value)[] config) =>
        TestCluster.Combined(count, SettingsFor(count, config));

    /// <summary>An empty cluster that has only the bucket of the source. Its clock continues from the source's.</summary>
    public static TestCluster Successor(this TestCluster source, int count, params (string Key, string Value)[] config)
    {
        var target = TestCluster.Seeded(12, count, SettingsFor(count, config));
        foreach (var (key, bytes) in source.Bucket.Objects)
            target.Bucket.Objects.Add(key, bytes);
        target.World.RunFor(source.World.Now);
        return target;
    }

    public static RestoreRequest TopicNamed(string name, string newName = "", long atMs = -1) =>
        new()
        {
            Scope = RestoreScope.Topic,
            Name = name,
            NewName = newName,
            AtMs = atMs,
        };

    public static RestoreRequest Everything(string key = "") =>
        new()
        {
            Scope = RestoreScope.All,
            Address = Address,
            Key = key,
        };

    /// <summary>The topic of <see cref="TieredCluster"/>, but not tiered.</summary>
    public static Task CreatePlainAsync(this TestCluster cluster, params (string Key, string? Value)[] configs) =>
        cluster.CreateTieredAsync([("remote.storage.enable", null), ("local.retention.bytes", null), .. configs]);

    public static List<string> KeysWith(this TestCluster cluster, string part) =>
        [.. cluster.Bucket.Objects.Keys.Where(key => key.Contains(part, StringComparison.Ordinal))];

    public static async Task<BackupResponse> TryAsync<TRequest>(
        this TestConnection connection,
        RpcCall<TRequest, BackupResponse> call,
        TRequest? request = null
    )
        where TRequest : class, IMessage<TRequest>, new()
    {
        var result = await new TestRpc(connection).CallAsync(call, request ?? new());
        return result.Response ?? new() { ErrorCode = result.Code, ErrorMessage = result.Error!.Message! };
    }

    /// <summary>Repeats the call after an error that may pass, and expects success.</summary>
    public static async Task<BackupResponse> OperateAsync<TRequest>(
        this TestCluster cluster,
        RpcCall<TRequest, BackupResponse> call,
        TRequest? request = null
    )
        where TRequest : class, IMessage<TRequest>, new()
    {
        using var connection = await cluster.ConnectAsync(1);
        for (var attempt = 0; ; attempt++, await cluster.Delay(PollPause))
        {
            var response = await connection.TryAsync(call, request);
            if (response.ErrorCode == ErrorCode.None)
                return response;
            Assert.True(response.ErrorCode.IsRetriable() && attempt < 100, response.ErrorMessage);
        }
    }

    public static async Task<BackupResponse.BackupStatus> StatusAsync(this TestCluster cluster) =>
        (await cluster.OperateAsync(RpcCalls.DescribeBackup)).Status!;

    /// <summary>Returns the time of a restore point that has everything up to now.</summary>
    public static async Task<long> BackUpAsync(this TestCluster cluster, params string[] again)
    {
        var status = (await cluster.OperateAsync(RpcCalls.BackUpNow, new() { Topics = [.. again] })).Status!;
        for (
            var (askedAt, count) = (cluster.World.Now, status.RequestedCount);
            status.ServedCount < count;
            status = await cluster.StatusAsync()
        )
        {
            Assert.True(
                cluster.World.Now < askedAt + TimeSpan.FromMinutes(2),
                status.Problem + string.Concat(status.Topics.Select(topic => topic.Problem))
            );
            await cluster.Delay(PollPause);
        }

        return status.CompleteMs;
    }

    /// <summary>Runs a restore to its end. Only the named items may fail.</summary>
    public static async Task<BackupResponse.RestoreReport> RestoreAsync(
        this TestCluster cluster,
        RestoreRequest request,
        params string[] failing
    )
    {
        var report = (await cluster.OperateAsync(RpcCalls.StartRestore, request)).Restore!;
        for (; report.IsRunning; await cluster.Delay(PollPause))
            report = (await cluster.OperateAsync(RpcCalls.DescribeRestore)).Restore!;
        Assert.True(report.Problem.Length == 0, report.Problem);
        var failed = report.Items.FindAll(item => item.State == RestoreState.Failed);
        Assert.True(
            failing.SequenceEqual(failed.Select(item => item.Name), StringComparer.Ordinal),
            string.Concat(failed.Select(item => item.Problem))
        );
        Assert.Empty(cluster.Failures);
        return report;
    }

    /// <summary>Restarts the coordinator with other failpoints.</summary>
    public static void RestartWith(this TestCluster cluster, BackupFailpoints failpoints)
    {
        cluster.Backup = failpoints;
        cluster.Stop(1);
        cluster.Start(1);
    }

    public static async Task ExpectRefusalAsync(this TestConnection connection, RestoreRequest request, string words) =>
        Assert.Contains(words, (await connection.TryAsync(RpcCalls.StartRestore, request)).ErrorMessage, StringComparison.Ordinal);

    public static void ExpectSentence(IEnumerable<string> sentences, params string[] parts) =>
        Assert.Contains(sentences, sentence => parts.All(part => sentence.Contains(part, StringComparison.Ordinal)));

    public static Task TrimAsync(this TestConnection connection, long offset) =>
        connection.CallAsync(
            new DeleteRecordsRequest { Topics = [new() { Name = TieredCluster.Name, Partitions = [new() { Offset = offset }] }] },
            version: 2
        );

    public static async Task ReleaseAsync(this TestCluster cluster) =>
        await cluster.OperateAsync(RpcCalls.ResumeRestoredTopics, new() { Topics = (await cluster.StatusAsync()).Unreleased });

    private static (string Key, string Value)[] SettingsFor(int count, (string Key, string Value)[] config) =>
        [
            ("logcluster.backup.url", Address),
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("log.initial.task.delay.ms", "0"),
            ("log.retention.check.interval.ms", "1000"),
            ("log.cleaner.backoff.ms", "1000"),
            AmqpNodes.Listener,
            .. TieredCluster.ReplicasFor(count),
            .. config,
        ];
}
