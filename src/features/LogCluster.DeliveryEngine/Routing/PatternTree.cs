using System.Collections.Immutable;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Matches routing keys against topic exchange bindings, using a trie of words. <c>*</c> matches one word, and <c>#</c> matches zero or
/// more. Matching follows all branches at once, like an NFA simulation, so it never backtracks. Immutable: a change copies only its
/// pattern's branches.
/// </summary>
public sealed class PatternTree<TBinding>
{
    private const string Star = "*";
    private const string Hash = "#";

    private static readonly ImmutableDictionary<string, Branch> NoWords = ImmutableDictionary.Create<string, Branch>(
        StringComparer.Ordinal,
        ReferenceEqualityComparer.Instance
    );

    private readonly ImmutableSortedSet<TBinding> _none;
    private readonly Branch _root;

    /// <summary>Creates an empty tree.</summary>
    /// <param name="order">The order in which the bindings of one pattern match.</param>
    public PatternTree(IComparer<TBinding> order)
    {
        _none = ImmutableSortedSet.Create(order);
        _root = new(IsHash: false, _none, NoWords);
    }

    private PatternTree(ImmutableSortedSet<TBinding> none, Branch root) => (_none, _root) = (none, root);

    public PatternTree<TBinding> With(string pattern, TBinding binding) => Change(pattern, bindings => bindings.Add(binding));

    /// <summary>Removes a binding that was added with this pattern.</summary>
    public PatternTree<TBinding> Without(string pattern, TBinding binding) => Change(pattern, bindings => bindings.Remove(binding));

    /// <summary>Returns the bindings that were added with exactly this pattern.</summary>
    public IEnumerable<TBinding> Find(string pattern) =>
        WordsOf(pattern).Aggregate((Branch?)_root, (branch, word) => branch?.Find(word))?.Bindings ?? _none;

    /// <summary>Adds the bindings that match any of the keys to <c>matches</c>, without duplicates. Stops at the work limit.</summary>
    public void Match(List<string> keys, List<TBinding> matches, RoutingWork work)
    {
        var reached = keys is [var only]
            ? Reach(only, work)
            : keys.SelectMany(key => Reach(key, work)).Distinct<Branch>(ReferenceEqualityComparer.Instance);
        foreach (var branch in reached)
        {
            if (!branch.Bindings.IsEmpty && work.TrySpend(branch.Bindings.Count))
                matches.AddRange(branch.Bindings);
        }
    }

    private PatternTree<TBinding> Change(string pattern, Func<ImmutableSortedSet<TBinding>, ImmutableSortedSet<TBinding>> change)
    {
        var words = WordsOf(pattern);
        List<Branch> path = [_root];
        foreach (var word in words)
            path.Add(path[^1].Find(word) ?? new(word == Hash, _none, NoWords));
        var changed = path[^1] with { Bindings = change(path[^1].Bindings) };
        for (var i = words.Length - 1; i >= 0; i--)
            changed = path[i].With(words[i], changed.IsEmpty ? null : changed);
        return new(_none, changed);
    }

    private List<Branch> Reach(string key, RoutingWork work)
    {
        if (!work.TryRead(key.Length))
            return [];
        List<Branch> reached = [];
        List<Branch> former = [];
        // A hash stays reached permanently, and no other branch can be reached twice for one word.
        HashSet<Branch>? hashes = null;
        Enter(_root);
        foreach (var word in WordsOf(key))
        {
            (former, reached) = (reached, former);
            reached.Clear();
            if (!work.TrySpend(1 + (former.Count * (1L + (word.Length / 64)))))
                return [];
            foreach (var branch in former)
            {
                if (branch.IsHash)
                    reached.Add(branch);
                Enter(branch.OfStar);
                Enter(branch.Words.IsEmpty ? null : branch.Words.GetValueOrDefault(word));
            }
        }

        return work.TrySpend(reached.Count) ? reached : [];

        // A hash may take no word, so it is reached with its parent.
        void Enter(Branch? branch)
        {
            for (; branch is not null; branch = branch.OfHash)
            {
                if (branch.IsHash && !(hashes ??= new(ReferenceEqualityComparer.Instance)).Add(branch))
                    return;
                reached.Add(branch);
            }
        }
    }

    private static string[] WordsOf(string key) => key.Length == 0 ? [] : key.Split('.');

    /// <summary>A trie node, with the bindings whose patterns end here.</summary>
    /// <param name="Words">The children for all words but the two wildcards.</param>
    private sealed record Branch(bool IsHash, ImmutableSortedSet<TBinding> Bindings, ImmutableDictionary<string, Branch> Words)
    {
        public Branch? OfStar { get; private init; }

        public Branch? OfHash { get; private init; }

        public bool IsEmpty => Bindings.IsEmpty && Words.IsEmpty && OfStar is null && OfHash is null;

        public Branch? Find(string word) =>
            word switch
            {
                Star => OfStar,
                Hash => OfHash,
                _ => Words.GetValueOrDefault(word),
            };

        /// <summary>Returns a copy of this branch with the child for a word replaced.</summary>
        /// <param name="child">The new child, or null to remove the existing child.</param>
        public Branch With(string word, Branch? child) =>
            word switch
            {
                Star => this with { OfStar = child },
                Hash => this with { OfHash = child },
                _ => this with { Words = child is null ? Words.Remove(word) : Words.SetItem(word, child) },
            };
    }
}
