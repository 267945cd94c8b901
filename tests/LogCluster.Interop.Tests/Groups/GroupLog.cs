using System.Globalization;

namespace LogCluster.Interop.Groups;

/// <summary>The records that all members of a group have read, and the offsets that they committed. Thread-safe.</summary>
internal sealed class GroupLog(int partitionCount)
{
    /// <summary>All processes use the clock of the machine, but may print a line a moment after the event.</summary>
    private const long ToleranceMs = 100;

    private readonly Lock _lock = new();
    private readonly HashSet<string> _readers = [];
    private readonly List<(long TimeMs, string Member, int Partition, long Offset)> _commits = [];
    private readonly HashSet<string> _values = [];

    public int ValueCount
    {
        get
        {
            lock (_lock)
                return _values.Count;
        }
    }

    /// <summary>The members that have read at least one record.</summary>
    public HashSet<string> Readers
    {
        get
        {
            lock (_lock)
                return [.. _readers];
        }
    }

    public void ForgetReaders()
    {
        lock (_lock)
            _readers.Clear();
    }

    public void OnRead(string member, string value)
    {
        lock (_lock)
        {
            _readers.Add(member);
            _values.Add(value);
        }
    }

    public void OnCommitted(long timeMs, string member, int partition, long offset)
    {
        lock (_lock)
            _commits.Add((timeMs, member, partition, offset));
    }

    public List<(string Member, long Offset)> CommitsOf(int partition)
    {
        lock (_lock)
            return [.. _commits.Where(commit => commit.Partition == partition).Select(commit => (commit.Member, commit.Offset))];
    }

    /// <summary>Parses a line of a member's program: <c>TIME R PARTITION OFFSET VALUE</c> or <c>TIME C PARTITION OFFSET</c>.</summary>
    public void OnLine(string member, string line)
    {
        var words = line.Split(' ');
        if (words[1] == "R")
            OnRead(member, words[4]);
        else if (words[1] == "C")
            OnCommitted(Number(words[0]), member, (int)Number(words[2]), Number(words[3]));
    }

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    public void CheckAllSeen(IEnumerable<string> expected)
    {
        lock (_lock)
            Assert.Empty(expected.Except(_values));
    }

    /// <summary>
    /// The new owner of a partition starts at the committed offset, so no record is accepted as processed twice. A client may still return
    /// records that it fetched before it lost the partition; the coordinator must refuse its commit of them.
    /// </summary>
    public void CheckNoneProcessedAgainAfterItsCommit()
    {
        lock (_lock)
        {
            for (var partition = 0; partition < partitionCount; partition++)
            {
                (long TimeMs, string Member, int Partition, long Offset) furthest = default;
                foreach (var commit in _commits.Where(commit => commit.Partition == partition).OrderBy(commit => commit.TimeMs))
                {
                    var isAhead =
                        commit.Offset > furthest.Offset
                        || commit.Member == furthest.Member
                        || commit.TimeMs - furthest.TimeMs <= ToleranceMs;
                    Assert.True(isAhead, $"{commit} was committed after {furthest}");
                    if (commit.Offset > furthest.Offset)
                        furthest = commit;
                }
            }
        }
    }
}
