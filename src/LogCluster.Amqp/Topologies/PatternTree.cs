using LogCluster.Amqp.Wire;

namespace LogCluster.Amqp.Topologies;

/// <summary>
/// The bindings of a topic exchange, as a trie of their words. A star takes one word, and a hash any number. A match follows all possible
/// branches at once, word by word, as one simulates an NFA. So many hashes in a pattern cause no backtracking.
/// </summary>
internal sealed class PatternTree : IBindingIndex
{
    private readonly Branch _root = new(null, "");

    /// <summary>Counts the words that were matched, so that a branch enters the set for each of them only once.</summary>
    private long _step;

    public void Add(AmqpBinding binding)
    {
        var branch = _root;
        foreach (var word in WordsOf(binding.Record.Key))
        {
            branch.Children ??= new(StringComparer.Ordinal);
            if (!branch.Children.TryGetValue(word, out var child))
                branch.Children[word] = child = new(branch, word);
            branch = child;
        }

        (branch.Bindings ??= []).Add(binding);
    }

    public void Remove(AmqpBinding binding)
    {
        var branch = WordsOf(binding.Record.Key).Aggregate(_root, (parent, word) => parent.Children![word]);
        branch.Bindings!.Remove(binding);
        for (; branch is { Parent: not null, Bindings: null or { Count: 0 }, Children: null or { Count: 0 } }; branch = branch.Parent)
            branch.Parent.Children!.Remove(branch.Word);
    }

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches)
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
        _step++;
        Enter(_root, reached);
        foreach (var word in WordsOf(key))
        {
            (former, reached) = (reached, former);
            reached.Clear();
            _step++;
            foreach (var branch in former)
            {
                Enter(branch.Word == "#" ? branch : null, reached);
                Enter(branch.Children?.GetValueOrDefault("*"), reached);
                Enter(branch.Children?.GetValueOrDefault(word), reached);
            }
        }

        return reached;
    }

    /// <summary>A hash may take no word, so it is reached with its parent.</summary>
    private void Enter(Branch? branch, List<Branch> reached)
    {
        for (; branch is not null && branch.Step != _step; branch = branch.Children?.GetValueOrDefault("#"))
        {
            branch.Step = _step;
            reached.Add(branch);
        }
    }

    private static string[] WordsOf(string key) => key.Length == 0 ? [] : key.Split('.');

    private sealed class Branch(Branch? parent, string word)
    {
        public Branch? Parent => parent;

        public string Word => word;

        public Dictionary<string, Branch>? Children { get; set; }

        public HashSet<AmqpBinding>? Bindings { get; set; }

        public long Step { get; set; }
    }
}
