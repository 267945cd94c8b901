using System.Collections.Concurrent;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The share partitions that this node leads, loaded on demand by a fetch or the <see cref="QueueStarter"/>. Thread-safe.
/// </summary>
public sealed class SharePartitionTable(PartitionTable partitions, QueueServices services)
{
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Dictionary<TopicIdPartition, SharePartition>> _byGroup = new(StringComparer.Ordinal);

    /// <summary>The share partitions indexed by key, for lock-free lookup by fetches.</summary>
    private readonly ConcurrentDictionary<ShareKey, SharePartition> _byKey = new();
    private bool _isStopped;
    private Task? _watch;

    internal List<SharePartition> All
    {
        get
        {
            lock (_lock)
                return [.. _byGroup.Values.SelectMany(queues => queues.Values)];
        }
    }

    internal List<SharePartition> Of(string groupId)
    {
        lock (_lock)
            return _byGroup.TryGetValue(groupId, out var queues) ? [.. queues.Values] : [];
    }

    /// <summary>Sums the record locks of each member of a group, over the loaded share partitions.</summary>
    public RecordLocks DescribeLocks(string groupId)
    {
        var held =
            from queue in Of(groupId)
            from locks in queue.UseLocks(locks => locks.Describe()) ?? []
            select (MemberId: queue.Group.Settings.IsLeased ? ShareLeases.MemberOf(locks.MemberId) : locks.MemberId, Locks: locks);
        var members = held.GroupBy(entry => entry.MemberId, entry => entry.Locks, StringComparer.Ordinal)
            .Select(member => new RecordLocks.Member
            {
                MemberId = member.Key,
                Count = member.Sum(locks => locks.Count),
                OldestAgeMs = member.Max(locks => locks.AgeMs),
            });
        return new() { Members = [.. members] };
    }

    /// <summary>Begins to load a share partition, unless it is loaded or this node does not lead it.</summary>
    public void Load(ShareKey key) => _ = Open(key);

    /// <summary>Schedules a check of whether a loaded share partition's state was reset or deleted.</summary>
    public void Verify(ShareKey key) => _byKey.GetValueOrDefault(key)?.Verify();

    /// <summary>Finds a share partition, or begins to load it; null if this node does not lead the partition.</summary>
    public SharePartition? Open(ShareKey key)
    {
        if (_byKey.TryGetValue(key, out var open) && !open.IsClosed)
            return open;
        lock (_lock)
        {
            var queues = _byGroup.GetValueOrDefault(key.GroupId);
            var known = queues?.GetValueOrDefault(key.Partition);
            if (known is { IsClosed: false })
                return known;
            known?.Close();
            if (
                _isStopped
                || partitions.Find(key.Partition.TopicId, key.Partition.Partition)
                    is not { CanAppend: true, Settings.IsInService: true } partition
            )
                return null;
            var queue = new SharePartition(queues?.Values.First().Group ?? new QueueGroup(key.GroupId, services), partition, services);
            _byGroup[key.GroupId] = queues ??= [];
            queues[key.Partition] = queue;
            _byKey[key] = queue;
            Run(queue, queue.RunAsync);
            Run(queue, new DeadLetterWriter(queue, services).RunAsync);
            _watch ??= services.Runtime.Loops.RunAsync("watch of queues", WatchAsync);
            return queue;
        }
    }

    /// <summary>Closes the share partitions whose topic has been fenced or hidden, so that none resumes with an outdated state.</summary>
    public void CloseOutOfService() => All.FindAll(queue => !queue.Source.Settings.IsInService).ForEach(queue => queue.Close());

    public void Stop()
    {
        lock (_lock)
            _isStopped = true;
        All.ForEach(queue => queue.Close());
    }

    /// <summary>Watches for new settings, clock jumps and memory pressure for all queues, so that idle queues can sleep.</summary>
    private async Task WatchAsync()
    {
        var wallClock = new WallClockWatch(services.Time, () => services.Runtime.Clock.DeliveryMs);
        (object, object)? seen = null;
        var seenShortages = 0L;
        while (!Volatile.Read(ref _isStopped))
        {
            await Task.Delay(WatchInterval, services.Time);
            (object, object) configuration = (services.Image.Configs, services.Image.Features);
            if (wallClock.TakeStep())
                All.ForEach(queue => queue.Wake());
            else if (configuration != seen)
                All.ForEach(queue => queue.FollowSettings());
            seen = configuration;
            var shortages = services.Memory.ShortageCount;
            if (shortages > seenShortages)
                All.FindAll(queue => queue.HasSurplus).ForEach(queue => queue.Wake());
            seenShortages = shortages;
            services.Excerpts.RemoveIdle();
        }
    }

    /// <summary>
    /// Runs one background loop of a share partition, and closes the partition when the loop exits. The partition is reloaded if its state
    /// exists and this node still leads it.
    /// </summary>
    private void Run(SharePartition queue, Func<Task> loop) =>
        RunAsync(queue, loop)
            .OnFailure(failure =>
            {
                // The next call for it finds it closed, and loads another.
                queue.Close();
                Report(queue.Source.TopicPartition.ToString(), failure);
            });

    internal void Report(string unit, Exception failure) => services.Runtime.Failures.Report(FailureDomain.Partition, unit, failure);

    private async Task RunAsync(SharePartition queue, Func<Task> loop)
    {
        try
        {
            await Task.Yield();
            await loop();
        }
        catch (Exception e)
        {
            // The partition deals with its own disk.
            if (e is not IOException && !queue.IsClosed)
                Report(queue.Source.TopicPartition.ToString(), e);
            await queue.PauseAsync(TimeSpan.FromSeconds(1));
        }
        queue.Close();
        lock (_lock)
        {
            var (groupId, id) = queue.Key;
            if (!_byGroup.TryGetValue(groupId, out var queues) || queues.GetValueOrDefault(id) != queue)
                return;
            queues.Remove(id);
            _byKey.TryRemove(queue.Key, out _);
            if (queues.Count == 0)
                _byGroup.Remove(groupId);
        }
        if (queue.NeedsSuccessor)
            Load(queue.Key);
    }
}
