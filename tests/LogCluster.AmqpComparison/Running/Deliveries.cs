namespace LogCluster.AmqpComparison.Running;

/// <summary>
/// The unacknowledged deliveries of a channel. Two queues that deliver in one step race for the tags, so a sequence names a delivery by
/// its place in an order that does not depend on that race.
/// </summary>
internal sealed class Deliveries
{
    private readonly List<Delivery> _open = [];
    private readonly List<Delivery> _uncommitted = [];

    public int Count => _open.Count;

    /// <summary>The tag that was acknowledged last.</summary>
    public long UsedTag { get; private set; }

    public void Add(int step, int consumer, long tag) => _open.Add(new(step, consumer, tag));

    /// <summary>Removes a delivery, or all up to it, and returns its tag.</summary>
    public long Take(int choice, bool multiple)
    {
        var chosen = _open.OrderBy(delivery => (delivery.Step, delivery.Consumer, delivery.Tag)).ElementAt(choice % Count);
        var rivals = _open.FindAll(delivery => delivery.Step == chosen.Step);
        UsedTag = multiple && rivals.Exists(rival => rival.Consumer != chosen.Consumer) ? rivals.Max(rival => rival.Tag) : chosen.Tag;
        Remove(delivery => multiple ? delivery.Tag <= UsedTag : delivery.Tag == UsedTag);
        return UsedTag;
    }

    public void TakeAll() => Remove(_ => true);

    public void Recover() => _open.Clear();

    public void Commit() => _uncommitted.Clear();

    public void RollBack()
    {
        _open.AddRange(_uncommitted);
        _uncommitted.Clear();
        UsedTag = 0;
    }

    private void Remove(Predicate<Delivery> isTaken)
    {
        _uncommitted.AddRange(_open.FindAll(isTaken));
        _open.RemoveAll(isTaken);
    }

    private sealed record Delivery(int Step, int Consumer, long Tag);
}
