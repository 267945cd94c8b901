using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Has brokers take steps for the director. A step that may succeed later throws <see cref="IOException"/>, and any other
/// <see cref="InvalidDataException"/>. Each running step has a connection of its own, because responses keep their order. Thread-safe.
/// </summary>
/// <param name="openRouter">Gets the timeout. The node closes its routers.</param>
internal sealed class StepSender(BackupContext node, StepWorker local, Func<TimeSpan, LeaderRouter> openRouter)
{
    /// <summary>So many transfers of one broker hide the latency of a bucket.</summary>
    public const int StepsAtOnce = 4;

    private static readonly TimeSpan QuickTimeMax = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan TransferTimeMax = BackupRepository.CallTimeMax + QuickTimeMax;

    private readonly List<(NodeId Broker, TimeSpan Timeout, LeaderRouter Router)> _idle = [];

    /// <summary>Asks the coordinator of a key.</summary>
    public Task<BackupPoint> SendAsync(InternalTopic coordinators, string key, StepKind kind, BackupPoint excerpt)
    {
        var topic = node.Image.FindTopic(coordinators.Name) ?? throw new IOException($"{coordinators.Name} cannot be created");
        return SendAsync(LeaderOf(topic, KeyPartitioner.PartitionOf(key, topic.Partitions.Count)), kind, excerpt);
    }

    /// <summary>Asks the leader of each partition of a coordinators' topic, and returns the results in their order.</summary>
    public async Task<BackupPoint[]> SendToShardsAsync(InternalTopic coordinators, MetadataImage image, StepKind kind)
    {
        if (image.FindTopic(coordinators.Name) is not { } topic)
            return [];
        var results = new BackupPoint[topic.Partitions.Count];
        await topic.Partitions.Keys.ForEachAsync(StepsAtOnce, async shard =>
            results[shard] = await SendAsync(LeaderOf(topic, shard), kind, new(), new() { Shard = shard })
        );
        return results;
    }

    /// <param name="step">The further fields that this kind needs.</param>
    public async Task<BackupPoint> SendAsync(NodeId broker, StepKind kind, BackupPoint excerpt, BackupStep? step = null)
    {
        if (!node.IsDirector)
            throw new IOException("another broker has taken over");
        step ??= new();
        (step.Kind, step.MetadataOffset, step.Excerpt) = ((sbyte)kind, node.Image.NextOffset, VersionPrefix.Encode(excerpt));
        var timeout = kind is StepKind.Copy or StepKind.Fill or StepKind.Finish ? TransferTimeMax : QuickTimeMax;
        var result = broker == node.Self ? await local.RunAsync(step) : await SendAsync(broker, step, timeout);
        if (result.Problem.Length > 0)
            throw result.IsDamage ? new InvalidDataException(result.Problem) : new IOException(result.Problem);
        return VersionPrefix.DecodeRecord<BackupPoint>(result.Excerpt, out _);
    }

    public static NodeId LeaderOf(TopicImage topic, int partition) =>
        topic.Partitions[partition].Leader is var leader && leader != NodeId.None
            ? leader
            : throw new IOException($"{topic.Name}-{partition} has no leader");

    private async Task<BackupStepResult> SendAsync(NodeId broker, BackupStep step, TimeSpan timeout)
    {
        var router = TakeRouter(broker, timeout);
        try
        {
            using var response = await router.SendAsync(
                broker,
                new DescribeClusterRequest { BackupStep = VersionPrefix.Encode(step) },
                version: 0
            );
            return VersionPrefix.Decode<BackupStepResult>(response.Body.Backup.ToArray())
                ?? new() { Problem = $"broker {broker} runs Apache Kafka, or a version without backups" };
        }
        catch (IOException e)
        {
            throw new IOException($"broker {broker} does not answer", e);
        }
        finally
        {
            lock (_idle)
                _idle.Add((broker, timeout, router));
        }
    }

    private LeaderRouter TakeRouter(NodeId broker, TimeSpan timeout)
    {
        lock (_idle)
        {
            var idle = _idle.FindLast(one => (one.Broker, one.Timeout) == (broker, timeout));
            return _idle.Remove(idle) ? idle.Router : openRouter(timeout);
        }
    }
}
