using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Runs an <see cref="ExchangeDriver"/> for each exchange partition that this node leads. Thread-safe.</summary>
public sealed class ExchangeTable(NodeId self, PartitionTable partitions, ExchangeServices services)
{
    private static readonly TimeSpan WatchInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan CachedTimeMax = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly List<Task> _runs = [];
    private volatile ImmutableSortedDictionary<TopicIdPartition, ExchangeDriver> _drivers = ImmutableSortedDictionary<
        TopicIdPartition,
        ExchangeDriver
    >.Empty;
    private MetadataImage _image = MetadataImage.Empty;
    private bool _isStopped;
    private Task? _watch;

    public IEnumerable<ExchangeDriver> All => _drivers.Values;

    public ExchangeDriver? Find(Partition partition) =>
        _drivers.GetValueOrDefault(new(partition.TopicId, partition.TopicPartition.Partition));

    public void Refresh()
    {
        lock (_lock)
            Apply(_image, _image.TopicNamesById.Keys);
    }

    public void Apply(MetadataImage image, IEnumerable<Uuid> touched)
    {
        lock (_lock)
        {
            _image = image;
            var exchanges = touched.Select(image.FindTopic).OfType<TopicImage>().Where(topic => image.RoleOf(topic.Name).IsExchange);
            foreach (
                var id in exchanges
                    .SelectMany(topic => topic.Partitions.Keys, (topic, index) => new TopicIdPartition(topic.Id, index))
                    .Union(_drivers.Keys)
            )
                Follow(id, image.FindTopic(id.TopicId)?.Partitions.GetValueOrDefault(id.Partition));
            _runs.RemoveAll(run => run.IsCompleted);
            services.LedCount = _drivers.Count;
            if (!_drivers.IsEmpty)
                _watch ??= services.Runtime.Loops.RunAsync("watch of exchanges", WatchAsync);
        }
    }

    public async Task StopAsync()
    {
        List<Task> runs;
        lock (_lock)
        {
            _isStopped = true;
            Apply(_image, []);
            runs = [.. _runs];
        }

        foreach (var run in runs)
            await run;
    }

    /// <summary>Detects wall clock jumps for all exchanges, so that idle exchanges can sleep.</summary>
    private async Task WatchAsync()
    {
        var wallClock = new WallClockWatch(services.Time, () => services.Runtime.Clock.DeliveryMs);
        while (!Volatile.Read(ref _isStopped))
        {
            await Task.Delay(WatchInterval, services.Time);
            services.Cache.RemoveIdle(CachedTimeMax);
            if (!wallClock.TakeStep())
                continue;
            foreach (var driver in All)
                driver.Wake();
        }
    }

    /// <summary>Starts, replaces or stops a partition's driver to match the partition's current leadership.</summary>
    private void Follow(TopicIdPartition id, PartitionImage? placed)
    {
        var running = _drivers.GetValueOrDefault(id);
        var led =
            !_isStopped && placed?.Leader == self && partitions.Find(id.TopicId, id.Partition) is { Settings.IsInService: true } found
                ? found
                : null;
        if (running is not null && running.Partition == led && running.Epoch == placed!.LeaderEpoch)
            return;
        running?.Close();
        _drivers = led is null ? _drivers.Remove(id) : _drivers.SetItem(id, new(led, placed!.LeaderEpoch, services));
        if (led is not null)
            _runs.Add(_drivers[id].RunAsync());
    }
}
