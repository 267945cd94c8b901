using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Replication;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Tells a coordinator which partitions of its topic this node leads. The metadata loader calls <see cref="Apply"/> after the partitions
/// have applied the image; replica recovery calls <see cref="Refresh"/>.
/// </summary>
/// <param name="open">Wraps the log that the coordinator writes to.</param>
public sealed class CoordinatorLeadership(
    ICoordinator coordinator,
    CoordinatorContext context,
    PartitionTable partitions,
    Func<IReplicatedLog, IReplicatedLog> open,
    TimeProvider time
)
{
    private readonly Lock _lock = new();
    private readonly SortedDictionary<int, (Partition Partition, LeaderEpoch Epoch)> _led = [];
    private MetadataImage _previous = MetadataImage.Empty;

    /// <summary>
    /// Re-evaluates leadership. Call it after a previously failed log creation succeeds, because this node may lead that partition.
    /// </summary>
    public void Refresh()
    {
        lock (_lock)
            FollowMetadata(_previous.FindTopic(context.TopicName));
    }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        lock (_lock)
        {
            var topic = image.FindTopic(context.TopicName);
            if (
                (topic is not null && touched.Contains(topic.Id))
                || (_previous.FindTopic(context.TopicName) is { } former && topic?.Id != former.Id)
            )
                FollowMetadata(topic);
            _previous = image;
        }
    }

    private void FollowMetadata(TopicImage? topic)
    {
        Invariant.Check(_lock.IsHeldByCurrentThread);
        coordinator.PartitionCount = topic?.Partitions.Count ?? 0;
        var former = _led.Keys.ToList();
        var begun = new List<int>();
        foreach (var (index, led) in _led.ToList())
        {
            if (topic is null || FindLed(topic, index) is not { } now || now != led)
            {
                _led.Remove(index);
                coordinator.Resign(index);
            }
        }

        foreach (var index in topic?.Partitions.Keys ?? [])
        {
            if (!_led.ContainsKey(index) && FindLed(topic!, index) is { } led)
            {
                _led.Add(index, led);
                coordinator.Lead(index, open(new PartitionReplicatedLog(led.Partition, led.Epoch)));
                begun.Add(index);
            }
        }

        if (former.Except(_led.Keys).ToList() is { Count: > 0 } moved)
            context.OnMoved(PartitionList.Of(moved.ConvertAll(NameOf)));
        if (begun.Count > 0)
            ReportLoadedAsync(begun).OnFailure(failure => context.OnFailure(begun[0], failure));
    }

    private async Task ReportLoadedAsync(List<int> begun)
    {
        var (startedAt, loaded, objects) = (time.GetTimestamp(), new List<string>(), 0);
        foreach (var index in begun)
        {
            if (await coordinator.CountLoadedAsync(index) is not { } count)
                continue;
            loaded.Add(NameOf(index));
            objects += count;
        }

        if (loaded.Count > 0)
            context.OnLoaded(PartitionList.Of(loaded), objects, new Duration(time.GetElapsedTime(startedAt)));
    }

    private string NameOf(int index) => new TopicPartition(context.TopicName, index).ToString();

    private (Partition Partition, LeaderEpoch Epoch)? FindLed(TopicImage topic, int index) =>
        topic.Partitions.TryGetValue(index, out var placed)
        && placed.Leader == context.Self
        && partitions.Find(topic.Id, index) is { } partition
            ? (partition, placed.LeaderEpoch)
            : null;
}
