namespace LogCluster.Messaging.Routing;

/// <summary>
/// The bindings of a topic exchange, as a trie of their words. A star takes one word, and a hash any number. A match follows all possible
/// branches at once, word by word, as one simulates an NFA. So many hashes in a pattern cause no backtracking. Any number of threads may
/// match while none changes it.
/// </summary>
public sealed class PatternTree<TBinding>
{
    private const string Star = "*";
    private const string Hash = "#";

    private readonly Branch _root = new(null, "");

    public void Add(string pattern, TBinding binding)
    {
        var branch = _root;
        foreach (var word in WordsOf(pattern))
        {
            branch.Children ??= new(StringComparer.Ordinal);
            if (!branch.Children.TryGetValue(word, out var child))
                branch.Children[word] = child = new(branch, word);
            branch = child;
        }

        (branch.Bindings ??= []).Add(binding);
    }

    /// <summary>Removes a binding that was added with this pattern.</summary>
    public void Remove(string pattern, TBinding binding)
    {
        var branch = WordsOf(pattern).Aggregate(_root, (parent, word) => parent.Children![word]);
        branch.Bindings!.Remove(binding);
        for (; branch is { Parent: not null, Bindings: null or { Count: 0 }, Children: null or { Count: 0 } }; branch = branch.Parent)
            branch.Parent.Children!.Remove(branch.Word);
    }

    /// <summary>Adds the bindings that match any of the keys, each one once.</summary>
    public void Match(List<string> keys, List<TBinding> matches)
    {
        foreach (var branch in keys is [var only] ? Reach(only) : keys.SelectMany(Reach).Distinct())
        {
            if (branch.Bindings is { } bindings)
                matches.AddRange(bindings);
        }
    }

    private List<Branch> Reach(string key)
    {
        List<Branch> reached = [];
        List<Branch> former = [];
        // A hash stays reached for good, and no other branch can be reached twice for one word.
        HashSet<Branch>? hashes = null;
        Enter(_root);
        foreach (var word in WordsOf(key))
        {
            (former, reached) = (reached, former);
            reached.Clear();
            foreach (var branch in former)
            {
                if (branch.Word == Hash)
                    reached.Add(branch);
                Enter(branch.Children?.GetValueOrDefault(Star));
                Enter(word is Star or Hash ? null : branch.Children?.GetValueOrDefault(word));
            }
        }

        return reached;

        // A hash may take no word, so it is reached with its parent.
        void Enter(Branch? branch)
        {
            for (; branch is not null; branch = branch.Children?.GetValueOrDefault(Hash))
            {
                if (branch.Word == Hash && hashes?.Contains(branch) == true)
                    return;
                if (branch.Word == Hash)
                    (hashes ??= []).Add(branch);
                reached.Add(branch);
            }
        }
    }

    private static string[] WordsOf(string key) => key.Length == 0 ? [] : key.Split('.');

    private sealed class Branch(Branch? parent, string word)
    {
        public Branch? Parent => parent;

        public string Word => word;

        public Dictionary<string, Branch>? Children { get; set; }

        public HashSet<TBinding>? Bindings { get; set; }
    }
}
