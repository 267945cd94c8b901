using LogCluster.Networking;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Copying;

/// <summary>
/// Assigns the standby partitions that this broker leads to one <see cref="SourceFetcher"/> per source broker. An instance serves one
/// standby epoch, so new credentials and options restart all fetchers. Any thread may call <see cref="Describe"/>.
/// </summary>
internal sealed class LogCopier(StandbyContext node, StandbyState state)
{
    private const int CheckIntervalMs = 100;
    private const int RetryMs = 1_000;

    private readonly Dictionary<PeerAddress, SourceFetcher> _fetchers = [];
    private volatile Dictionary<Partition, CopiedLog> _logs = [];

    /// <summary>Why some partitions have no fetcher; empty if all have one.</summary>
    private volatile string _problem = "";

    /// <summary>Adds the copy progress to the description of a log.</summary>
    public void Describe(Partition partition, StandbyLog described)
    {
        if (Find(partition) is not { } log)
        {
            described.Problem = _problem;
            return;
        }

        described.SourceEndOffset = -1;
        switch (log.State)
        {
            case CopyState.Failed failed:
                described.Problem = failed.Problem;
                break;
            case CopyState.Blocked blocked:
                described.IsBlocked = true;
                described.Problem = blocked.Reason;
                break;
            // A fetch must have succeeded, because validating an empty log does not require READ.
            case CopyState.Copying copy:
                var offset = Math.Min(copy.NextOffset, state.IsKafka ? partition.LastStableOffset : partition.HighWatermark.Current);
                described.CopiedOffset = copy.IsRestEmpty && offset == copy.NextOffset ? copy.SourceEndOffset : offset;
                described.SourceEndOffset = copy.SourceEndOffset;
                described.SourceEpoch = log.Source.Epoch;
                described.SupersededEndOffset = log.SupersededEndOffset;
                break;
        }
    }

    /// <summary>Runs until the token is cancelled, and then throws <see cref="OperationCanceledException"/>.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        using var source = new SourceClient(node, state);
        using var disconnect = stop.Register(source.Dispose);
        for (var (seen, retryAtMs) = (MetadataImage.Empty, long.MinValue); ; await node.PauseAsync(CheckIntervalMs, stop))
        {
            var image = node.Image;
            if (ReferenceEquals(image.Topics, seen.Topics) && ReferenceEquals(image.Configs, seen.Configs) && node.MonotonicMs < retryAtMs)
                continue;
            var led = node.Partitions.All.Where(one => one is { IsLeader: true, Settings.Standby: StandbyMode.Copying }).ToList();
            if (led.Count != _logs.Count || led.Exists(IsWaiting))
                await AssignAsync(source, led, stop);
            (seen, retryAtMs) = (image, node.MonotonicMs + RetryMs);
        }
    }

    private CopiedLog? Find(Partition partition) =>
        _logs.GetValueOrDefault(partition) is { } log && log.Epoch == partition.Leadership.Epoch ? log : null;

    /// <summary>Returns whether newer metadata of the source may help a partition.</summary>
    private bool IsWaiting(Partition partition) => Find(partition) is null or { State: CopyState.Failed };

    private async Task AssignAsync(SourceClient source, List<Partition> led, CancellationToken stop)
    {
        var waiting = led.FindAll(IsWaiting).ToHashSet();
        var found = waiting.Count == 0 ? [] : await FindLeadersAsync(source, waiting);
        var logs = new Dictionary<Partition, CopiedLog>();
        foreach (var partition in led)
        {
            var (topic, index) = partition.TopicPartition;
            var (log, current) = (
                Find(partition),
                found.GetValueOrDefault(new(TopicCopy.Of(topic, node.Image)?.SourceId ?? Uuid.Zero, index))
            );
            // The topic may have been replaced during the lookup, so that the setting belongs to its successor.
            if (
                current is not null
                && current != log?.Source
                && waiting.Contains(partition)
                && node.Image.FindTopic(partition.TopicId) is not null
            )
                log = new(partition, partition.Leadership.Epoch, current);
            if (log is not null)
                logs[partition] = log;
        }

        (_logs, _problem) = (logs, logs.Count == led.Count ? "" : _problem);
        var byLeader = logs.Values.ToLookup(log => log.Source.Leader);
        foreach (var (broker, fetcher) in _fetchers)
            fetcher.Logs = [.. byLeader[broker]];
        foreach (var added in byLeader.Where(leader => !_fetchers.ContainsKey(leader.Key)))
        {
            _fetchers[added.Key] = new(node, source, added.Key, stop) { Logs = [.. added] };
            _ = node.Runtime.Loops.RunAsync("standby fetcher", _fetchers[added.Key].RunAsync);
        }
    }

    private async Task<Dictionary<TopicIdPartition, SourcePartition>> FindLeadersAsync(SourceClient source, HashSet<Partition> partitions)
    {
        try
        {
            var metadata = await source.DescribeAsync([
                .. partitions.Select(one => one.TopicPartition.Topic).Distinct(StringComparer.Ordinal),
            ]);
            _problem = metadata.Topics.Find(topic => topic.ErrorCode != ErrorCode.None) is { } failed
                ? SourceClient.Explain(failed.ErrorCode, "READ on the topic")
                : "a source partition has no leader";
            return source.PartitionsIn(metadata);
        }
        catch (Exception e) when (e.IsExpected())
        {
            _problem = e.Message.TrimEnd('.');
            return [];
        }
        finally
        {
            source.Rotate();
        }
    }
}
