using LogCluster.Protocol;

namespace LogCluster.Simulation.Backups;

/// <summary>The numbers that the source has acknowledged in each flow, with the times of their acknowledgements.</summary>
internal sealed class BackupLedger
{
    /// <summary>The record at each offset has that number.</summary>
    public const string Events = "events";

    /// <summary>A compacted topic: the key is the remainder of the number.</summary>
    public const string Latest = "latest";

    /// <summary>A transaction writes the number of an event to both partitions, and commits the offset behind it.</summary>
    public const string Copies = "copies";

    /// <summary>The queue that gets the messages that expire in another.</summary>
    public const string Dead = "dead";

    /// <summary>The queue behind a delayed exchange.</summary>
    public const string Due = "due";

    public const string Group = "copier";
    public const int KeyCount = 5;

    private readonly List<(string Flow, int Number, long AtMs)> _acknowledged = [];

    public int Count => _acknowledged.Count;

    public int CheckedCount { get; private set; }

    public int EventCount { get; set; }

    /// <summary>The number of the next event to copy.</summary>
    public int CopyCount { get; set; }

    /// <summary>The last number that was published to the queues.</summary>
    public int MessageCount { get; set; }

    /// <summary>The offset of the first attempt to copy each number.</summary>
    public Dictionary<(int Number, int Partition), long> FirstCopies { get; } = [];

    /// <summary>Returns the committed offset of <see cref="Group"/>; 0 without one.</summary>
    public static int PositionIn(RestorePoint point) => (int)(point.Positions.Find(position => position.Group == Group)?.Offset ?? 0);

    /// <summary>The last number of <see cref="Before"/>; -1 without one.</summary>
    public int LastBefore(string flow, long timeMs) =>
        _acknowledged.FindLast(one => one.Flow == flow && one.AtMs < timeMs) is (not null, var number, _) ? number : -1;

    public void Add(string flow, int number, long wallClockMs) => _acknowledged.Add((flow, number, wallClockMs));

    /// <summary>The numbers that a restore point of this time must have.</summary>
    public List<int> Before(string flow, long timeMs)
    {
        var numbers = _acknowledged.Where(one => one.Flow == flow && one.AtMs < timeMs).Select(one => one.Number).ToList();
        CheckedCount += numbers.Count;
        return numbers;
    }

    /// <summary>Returns how the offsets of a restore point contradict the transactions; null if they agree.</summary>
    public string? FindMismatch(RestorePoint point, RestorePoint.SavedTopic copies)
    {
        var passed = PositionIn(point) - 1;
        if (LastBefore(Copies, point.TimeMs) > passed)
            return $"the point of {point.TimeMs} lacks the offset of an acknowledged transaction";
        // The marker follows the copy.
        return passed >= 0 && copies.Partitions.Exists(saved => saved.EndOffset <= FirstCopies[(passed, saved.Index)] + 1)
            ? $"in the point of {point.TimeMs} the group is ahead of its committed copies"
            : null;
    }

    /// <summary>Continues from the contents of a promoted standby, whose queues have been drained.</summary>
    public void RewindTo(long timeMs, int eventCount, int copyCount)
    {
        (EventCount, CopyCount) = (eventCount, copyCount);
        _acknowledged.RemoveAll(one => one.AtMs >= timeMs || one.Flow is Dead or Due);
        FirstCopies.Keys.Where(key => key.Number >= copyCount).ToList().ForEach(key => FirstCopies.Remove(key));
    }
}
