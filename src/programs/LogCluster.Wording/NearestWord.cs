namespace LogCluster.Wording;

/// <summary>Finds the word that the user may have meant.</summary>
public static class NearestWord
{
    private static readonly (string Typed, string Meant)[] Synonyms =
    [
        ("remove", "delete"),
        ("rm", "delete"),
        ("drop", "delete"),
        ("ls", "list"),
        ("show", "describe"),
        ("info", "describe"),
        ("get", "peek"),
        ("get", "describe"),
        ("add", "create"),
        ("new", "create"),
        ("set", "alter"),
        ("update", "alter"),
        ("status", "health"),
        ("check", "health"),
        ("brokers", "cluster"),
        ("consumers", "groups"),
        ("queues", "groups"),
        ("share-groups", "groups"),
        ("dlq", "deadletters"),
        ("transactions", "txn"),
        ("seek", "reset"),
        ("suspend", "pause"),
        ("unpause", "resume"),
        ("hold", "pause"),
        ("release", "resume"),
        ("unhold", "resume"),
        ("trim-prefix", "trim"),
        ("transfer-leadership", "elect-leader"),
        ("read", "consume"),
        ("write", "produce"),
        ("send", "produce"),
        ("status", "describe"),
        ("--tail", "--follow"),
        ("--limit", "--count"),
        ("--max", "--count"),
        ("--json", "--output"),
        ("--format", "--output"),
    ];

    /// <summary>Returns the known synonym of a typed word, such as "delete" for "rm"; null if there is none.</summary>
    public static string? SynonymOf(string typed, IEnumerable<string> known) =>
        Array.Find(Synonyms, entry => entry.Typed == typed && known.Contains(entry.Meant, StringComparer.Ordinal)).Meant;

    /// <summary>Returns " Did you mean X?", or nothing if no known word is near.</summary>
    public static string Suggest(string typed, IEnumerable<string> known)
    {
        var candidates = known.Distinct(StringComparer.Ordinal).ToList();
        var nearest = SynonymOf(typed, candidates)
            ?? candidates
                .Select(word => (Word: word, Distance: Distance(typed, word)))
                .Where(candidate => candidate.Distance <= Math.Max(1, typed.Trim('-').Length / 3))
                .OrderBy(candidate => candidate.Distance)
                .ThenBy(candidate => candidate.Word, StringComparer.Ordinal)
                .FirstOrDefault()
                .Word;
        return nearest is null ? "" : $" Did you mean {nearest}?";
    }

    /// <summary>Returns how far a word is from the typed text. A word that begins with the typed text also counts as near.</summary>
    private static int Distance(string typed, string word) =>
        typed.Trim('-').Length >= 3 && word.StartsWith(typed, StringComparison.Ordinal) ? 1 : EditDistance.Between(typed, word);
}
