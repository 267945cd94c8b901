using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Node.Logging;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Logs broker and leadership changes. Only the active controller logs them, so each event appears once in the cluster. It compares
/// successive committed metadata images, so leaders that move together share a line. One loop runs until the node stops.
/// </summary>
internal sealed partial class ClusterEvents(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    OffsetMonitor applied,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>The delay between comparisons. Changes within it are logged in one line.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    /// <summary>
    /// The maximum wait for an event's commit. Without a majority nothing is committed, and an unlimited wait would block shutdown.
    /// </summary>
    private static readonly TimeSpan CommitMax = TimeSpan.FromMilliseconds(250);

    /// <summary>Held during a comparison, so that no event is logged twice.</summary>
    private readonly AsyncLock _turn = new();
    private volatile Decided? _last;

    /// <summary>Records the baseline for comparisons. Call it when this controller becomes active, before it runs any command.</summary>
    /// <returns>The committed metadata.</returns>
    public async Task<MetadataImage> BeginAsync()
    {
        var first = _last = await ReadAsync(MetadataImage.Empty, null);
        if (first.HasMigrated)
            LogReleaseLevelRaised(first.Image.OwnLevel);
        return first.Image;
    }

    /// <summary>
    /// Logs the changes since the last comparison. Call it before this controller resigns, because its successor does not log them.
    /// </summary>
    public async Task CompareAsync()
    {
        using var turn = await _turn.AcquireAsync();
        if (_last is { } last)
            await CompareAsync(last);
    }

    public async Task RunAsync()
    {
        while (true)
        {
            var seen = applied.Current;
            await CompareAsync();
            if (await applied.WaitForAsync(seen + 1, Timeout.InfiniteTimeSpan) == WaitOutcome.Closed)
                return;
            await Task.Delay(Interval, time);
        }
    }

    private async Task CompareAsync(Decided last)
    {
        try
        {
            var next = await ReadAsync(last.Image, CommitMax);
            if (next.Epoch == last.Epoch)
                Report(last.Image, next);
            _last = next;
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException or CommandFailedException or TimeoutException)
        {
            // If another controller is active, it reports from now on. Otherwise the next comparison has these events, too.
            if (!raft.IsLeader)
                _last = null;
        }
    }

    /// <summary>Reads the controller's state. Completes when that state is committed.</summary>
    private async Task<Decided> ReadAsync(MetadataImage last, TimeSpan? timeout)
    {
        var epoch = raft.LeaderEpoch;
        return await host.ExecuteAsync<Decided>(
            (controller, _) =>
            {
                var fenced = controller.Image.Brokers.Values.Where(broker =>
                    broker.IsFenced && last.Brokers.GetValueOrDefault(broker.Id) is { IsFenced: false }
                );
                return new Decided(
                    epoch,
                    controller.Image,
                    [.. fenced.Select(broker => (broker.Id, controller.ReasonForFencing(broker.Id)))],
                    controller.UncleanElectionsSince(last.NextOffset),
                    controller.HasMigrated
                );
            },
            timeout
        );
    }

    private void Report(MetadataImage last, Decided next)
    {
        foreach (var broker in next.Image.Brokers.Values)
            Report(last.Brokers.GetValueOrDefault(broker.Id), broker, next);
        foreach (var gone in last.Brokers.Keys.Where(id => !next.Image.Brokers.ContainsKey(id)))
            LogBrokerUnregistered(gone);
        if (next.Image.OwnLevel > last.OwnLevel)
            LogReleaseLevelRaised(next.Image.OwnLevel);
        var changes = LeaderChanges.Between(last, next.Image);
        if (changes.Moved.Count > 0)
            LogLeadersMoved(PartitionList.Of(changes.Moved));
        if (next.Unclean.Count > 0)
            LogUncleanLeadersElected(PartitionList.Of(next.Unclean));
        if (changes.Offline.Count > 0)
            LogPartitionsOffline(PartitionList.Of(changes.Offline));
        if (changes.Online.Count > 0)
            LogPartitionsOnline(PartitionList.Of(changes.Online));
    }

    private void Report(BrokerImage? last, BrokerImage broker, Decided next)
    {
        var isNew = last?.Epoch != broker.Epoch;
        if (isNew)
            LogBrokerRegistered(broker.Id, broker.Epoch);
        if (last is { IsFenced: false } && broker.IsFenced && !isNew)
            LogBrokerFenced(broker.Id, TextOf(next.Fenced.FirstOrDefault(fenced => fenced.Broker == broker.Id).Reason));
        if (!broker.IsFenced && (isNew || last!.IsFenced))
            LogBrokerUnfenced(broker.Id);
        if (last is not null)
            ReportDirectories(last, broker);
    }

    /// <summary>
    /// Logs how many log directories went offline or came online. The broker logs the path of a failed directory itself, but forgets the
    /// failure when it restarts.
    /// </summary>
    private void ReportDirectories(BrokerImage last, BrokerImage broker)
    {
        if (last.LogDirectories.Except(broker.LogDirectories).Count() is var lost and > 0)
            LogDirectoriesOffline(broker.Id, lost);
        if (broker.LogDirectories.Except(last.LogDirectories).Count() is var found and > 0)
            LogDirectoriesOnline(broker.Id, found);
    }

    private static string TextOf(FencingReason reason) =>
        reason switch
        {
            FencingReason.Silent => "it sent no heartbeat within broker.session.timeout.ms",
            FencingReason.Disconnected => "its connection broke and it did not reconnect",
            FencingReason.Stopping => "it is stopping",
            FencingReason.Requested => "it requested fencing",
            FencingReason.WithoutDirectories => "all its log directories are offline",
            _ => "a previous controller fenced it",
        };

    /// <summary>A committed snapshot of the active controller's state, for one comparison.</summary>
    /// <param name="Unclean">Partitions with an unclean election since the last comparison.</param>
    private sealed record Decided(
        LeaderEpoch Epoch,
        MetadataImage Image,
        IReadOnlyList<(NodeId Broker, FencingReason Reason)> Fenced,
        IReadOnlyList<TopicPartition> Unclean,
        bool HasMigrated
    );

    [LoggerMessage(
        EventId = EventIds.BrokerRegistered,
        Level = LogLevel.Information,
        Message = "Broker {Broker} registered with epoch {Epoch}"
    )]
    private partial void LogBrokerRegistered(NodeId broker, long epoch);

    [LoggerMessage(EventId = EventIds.BrokerFenced, Level = LogLevel.Warning, Message = "Broker {Broker} is fenced: {Reason}")]
    private partial void LogBrokerFenced(NodeId broker, string reason);

    [LoggerMessage(EventId = EventIds.BrokerUnfenced, Level = LogLevel.Information, Message = "Broker {Broker} is unfenced")]
    private partial void LogBrokerUnfenced(NodeId broker);

    [LoggerMessage(
        EventId = EventIds.BrokerUnregistered,
        Level = LogLevel.Information,
        Message = "Broker {Broker} was removed from the cluster"
    )]
    private partial void LogBrokerUnregistered(NodeId broker);

    [LoggerMessage(EventId = EventIds.ReleaseLevelRaised, Level = LogLevel.Information, Message = "Raised logcluster.version to {Version}")]
    private partial void LogReleaseLevelRaised(short version);

    [LoggerMessage(
        EventId = EventIds.DirectoriesOffline,
        Level = LogLevel.Warning,
        Message = "Broker {Broker} has {Count} fewer log directories online than before"
    )]
    private partial void LogDirectoriesOffline(NodeId broker, int count);

    [LoggerMessage(
        EventId = EventIds.DirectoriesOnline,
        Level = LogLevel.Information,
        Message = "Broker {Broker} has {Count} more log directories online than before"
    )]
    private partial void LogDirectoriesOnline(NodeId broker, int count);

    [LoggerMessage(EventId = EventIds.LeadersMoved, Level = LogLevel.Information, Message = "Leadership moved for {Partitions}")]
    private partial void LogLeadersMoved(PartitionList partitions);

    [LoggerMessage(
        EventId = EventIds.UncleanLeadersElected,
        Level = LogLevel.Warning,
        Message = "The new leader may lack committed records of {Partitions}"
    )]
    private partial void LogUncleanLeadersElected(PartitionList partitions);

    [LoggerMessage(EventId = EventIds.PartitionsOffline, Level = LogLevel.Error, Message = "There is no leader for {Partitions}")]
    private partial void LogPartitionsOffline(PartitionList partitions);

    [LoggerMessage(EventId = EventIds.PartitionsOnline, Level = LogLevel.Information, Message = "There is a leader again for {Partitions}")]
    private partial void LogPartitionsOnline(PartitionList partitions);
}
