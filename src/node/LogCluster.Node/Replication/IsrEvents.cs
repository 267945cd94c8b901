using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Logs the brokers that join or leave the ISR of locally led partitions, with their lag. Simultaneous changes for one broker share a line.
/// Any thread may call <see cref="OnChanged"/>; started and stopped once.
/// </summary>
internal sealed partial class IsrEvents(IReplicaBrokers brokers, TimeProvider time, ILogger logger)
{
    /// <summary>The batching interval. ISR changes within it are logged in one line.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    private readonly Mailbox<Change> _changes = new();

    public void OnChanged(Partition partition, ImmutableArray<NodeId> formerIsr)
    {
        var isr = partition.Leadership.InSyncReplicas;
        foreach (var broker in formerIsr.Except(isr))
            _changes.TryPost(new Change(broker, HasJoined: false, partition.TopicPartition, partition.LagOf(broker)));
        foreach (var broker in isr.Except(formerIsr))
            _changes.TryPost(new Change(broker, HasJoined: true, partition.TopicPartition, null));
    }

    /// <summary>Logs batches of ISR changes until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync()
    {
        while (await _changes.WaitAsync())
        {
            await Task.Delay(Interval, time);
            var changes = new List<Change>();
            while (_changes.TryTake(out var change))
                changes.Add(change);
            foreach (var same in changes.GroupBy(change => (change.Broker, change.HasJoined)))
                Report(same.Key.Broker, same.Key.HasJoined, [.. same]);
        }
    }

    public void Stop() => _changes.Close();

    private void Report(NodeId broker, bool hasJoined, List<Change> changes)
    {
        var partitions = PartitionList.Of([.. changes.Select(change => change.Partition).Distinct()]);
        if (hasJoined)
            LogIsrExpanded(broker, partitions);
        else
            LogIsrShrunk(broker, partitions, ReasonOf(broker, changes.Max(change => change.Lag)));
    }

    private string ReasonOf(NodeId broker, long? lag) =>
        brokers.EligibleEpochOf(broker) is null ? "it is fenced or stopping"
        : lag is > 0 ? $"it is up to {lag} records behind"
        : "the controller removed it";

    private sealed record Change(NodeId Broker, bool HasJoined, TopicPartition Partition, long? Lag);

    [LoggerMessage(
        EventId = EventIds.IsrShrunk,
        Level = LogLevel.Warning,
        Message = "Broker {Broker} left the ISR of {Partitions}: {Reason}"
    )]
    private partial void LogIsrShrunk(NodeId broker, PartitionList partitions, string reason);

    [LoggerMessage(
        EventId = EventIds.IsrExpanded,
        Level = LogLevel.Information,
        Message = "Broker {Broker} joined the ISR of {Partitions}"
    )]
    private partial void LogIsrExpanded(NodeId broker, PartitionList partitions);
}
