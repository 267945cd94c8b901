namespace LogCluster.Cli.Client;

/// <summary>
/// What a command could not find out because part of the cluster is down. A display shows the rest, and ends with this as a sentence and
/// with exit code 1. For a change that is complete it is only a note. Thread-safe.
/// </summary>
internal sealed class ClusterGaps
{
    private readonly SortedSet<int> _brokers = [];
    private readonly SortedSet<string> _sentences = new(StringComparer.Ordinal);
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

    /// <summary>A broker that only seems silent.</summary>
    public WrongAdvertisedAddress? WrongAddress { get; set; }

    public void AddBroker(int id)
    {
        lock (_brokers)
        {
            if (WrongAddress?.Broker != id)
                _brokers.Add(id);
        }
    }

    /// <summary>Adds a gap that needs a whole sentence.</summary>
    public void AddSentence(string sentence)
    {
        lock (_brokers)
            _sentences.Add(sentence);
    }

    /// <summary><c>brokers 2 and 3 do not respond</c>; null without brokers.</summary>
    public static string? Silence(IReadOnlyList<int> brokers) =>
        brokers.Count switch
        {
            0 => null,
            1 => $"broker {brokers[0]} does not respond",
            _ => $"brokers {string.Join(", ", brokers.SkipLast(1))} and {brokers[^1]} do not respond",
        };

    /// <summary>Returns the sentences and forgets the gaps; null if there are none.</summary>
    /// <param name="introduction">Begins the sentence about brokers, controllers and leaders.</param>
    public string? Take(string introduction = "This is incomplete: ")
    {
        int[] brokers;
        string[] others;
        lock (_brokers)
        {
            (brokers, others) = ([.. _brokers], [.. _sentences]);
            _brokers.Clear();
            _sentences.Clear();
        }

        var headless = HasNoController ? "the controllers have no majority" : null;
        var leaderless = HasLeaderless ? "some partitions have no leader" : null;
        string[] all = [.. new[] { Silence(brokers), headless, leaderless }.OfType<string>()];
        string[] sentences =
        [
            .. WrongAddress is null ? [] : new[] { WrongAddress.Sentence },
            .. others,
            .. all.Length == 0 ? [] : new[] { $"{introduction}{string.Join(", and ", all)}." },
        ];
        (HasNoController, HasLeaderless, WrongAddress) = (false, false, null);
        return sentences.Length == 0 ? null : string.Join(' ', sentences);
    }
}
