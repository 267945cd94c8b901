namespace LogCluster.Admin.Connections;

/// <summary>The reasons why a result is incomplete: the parts of the cluster that are down. Immutable.</summary>
public sealed record ClusterGaps(
    IReadOnlyList<int> SilentBrokers,
    bool HasNoController,
    bool HasLeaderless,
    WrongAdvertisedAddress? WrongAddress,
    IReadOnlyList<GroupReadFromReplica> GroupsReadFromReplicas,
    IReadOnlyList<OfflineState> OfflineStates
)
{
    /// <summary>Names silent brokers, as in <c>brokers 2 and 3 do not respond</c>; null if there are none.</summary>
    public static string? Silence(IReadOnlyList<int> brokers) =>
        brokers.Count switch
        {
            0 => null,
            1 => $"broker {brokers[0]} does not respond",
            _ => $"brokers {string.Join(", ", brokers.SkipLast(1))} and {brokers[^1]} do not respond",
        };
}

/// <summary>A group without a coordinator. Its offsets come from a replica, which may lack the last commits.</summary>
public sealed record GroupReadFromReplica(string Group, NodeId Replica, NoCoordinatorException Cause);

/// <summary>Identifies state that is unavailable because no leader serves the internal topic partition that stores it.</summary>
public sealed record OfflineState(OfflineKind Kind, string Name);

/// <summary>The kind of resource that the name in an <see cref="OfflineState"/> refers to.</summary>
public enum OfflineKind
{
    /// <summary>All groups of the named partition.</summary>
    Groups,

    /// <summary>All groups of the named broker, whose coordinator has failed or cannot commit to its log.</summary>
    GroupCoordinator,

    /// <summary>All transactions of the named partition.</summary>
    Transactions,

    /// <summary>The positions of the named share group in some of its partitions.</summary>
    Queue,

    /// <summary>The redrive progress of the named dead-letter topic.</summary>
    Redrives,

    /// <summary>The named group, whose coordinator runs but does not serve its type.</summary>
    UnservedGroup,
}

/// <summary>
/// Collects the unavailable parts of the cluster (gaps) that a client's calls encounter, until they are reported. Thread-safe.
/// </summary>
public sealed class GapCollector
{
    private readonly SortedSet<int> _brokers = [];
    private readonly List<GroupReadFromReplica> _copied = [];
    private readonly HashSet<OfflineState> _offline = [];
    private volatile bool _hasNoController;
    private volatile bool _hasLeaderless;

    /// <summary>True when no majority of controllers has a leader: nothing can be changed, and no partition gets another leader.</summary>
    public bool HasNoController
    {
        get => _hasNoController;
        set => _hasNoController = value;
    }

    /// <summary>True when a partition that the output concerns has no leader.</summary>
    public bool HasLeaderless
    {
        get => _hasLeaderless;
        set => _hasLeaderless = value;
    }

    /// <summary>A broker that runs, but is unreachable at its advertised address.</summary>
    public WrongAdvertisedAddress? WrongAddress { get; set; }

    /// <summary>
    /// The brokers that this client cannot reach but that still contact the controller; null until a health check determines them.
    /// </summary>
    public IReadOnlySet<int>? RunningElsewhere { get; set; }

    public void AddBroker(int id)
    {
        lock (_brokers)
        {
            if (WrongAddress?.Broker != id)
                _brokers.Add(id);
        }
    }

    public void Add(GroupReadFromReplica group)
    {
        lock (_brokers)
            _copied.Add(group);
    }

    public void AddOffline(OfflineState state)
    {
        lock (_brokers)
            _offline.Add(state);
    }

    internal void MoveTo(GapCollector other) => other.Add(Take());

    /// <summary>Adds the gaps of a report that is part of a larger result.</summary>
    public void Add(ClusterGaps gaps)
    {
        lock (_brokers)
        {
            _brokers.UnionWith(gaps.SilentBrokers);
            _copied.AddRange(gaps.GroupsReadFromReplicas);
            _offline.UnionWith(gaps.OfflineStates);
            HasNoController |= gaps.HasNoController;
            HasLeaderless |= gaps.HasLeaderless;
            WrongAddress ??= gaps.WrongAddress;
        }
    }

    /// <summary>Returns the collected gaps and resets the collector.</summary>
    public ClusterGaps Take()
    {
        lock (_brokers)
        {
            var gaps = new ClusterGaps([.. _brokers], HasNoController, HasLeaderless, WrongAddress, [.. _copied], [.. _offline]);
            _offline.Clear();
            _brokers.Clear();
            _copied.Clear();
            (HasNoController, HasLeaderless, WrongAddress, RunningElsewhere) = (false, false, null, null);
            return gaps;
        }
    }
}
