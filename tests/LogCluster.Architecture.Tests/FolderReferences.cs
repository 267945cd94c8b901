using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>
/// Which folders of a project use types of which others. Works on names: a <c>using</c> line says too little, as code sees the types of
/// parent namespaces without one. A folder counts with all folders below it; the files beside the project file count as a folder of their
/// own.
/// </summary>
internal sealed partial class FolderReferences
{
    public const string TopFiles = "(top)";

    /// <summary>By folder: the folders that it uses, each with one example.</summary>
    private readonly SortedDictionary<string, SortedDictionary<string, string>> _references = new(StringComparer.Ordinal);

    /// <param name="project">The project's directory, relative to the root.</param>
    /// <param name="subfolders">Folders such as <c>Commands/Topics</c> that count by themselves.</param>
    public FolderReferences(string project, params string[] subfolders)
    {
        var files = Repository
            .Code(project)
            .Select(file =>
                (Name: Path.GetFileName(file), Folder: FolderOf(project, file, subfolders), Code: WithoutTexts(File.ReadAllText(file)))
            )
            .ToList();
        Folders = [.. files.Select(file => file.Folder).Distinct(StringComparer.Ordinal)];
        var foldersByType = files
            .SelectMany(file => Declaration().Matches(file.Code).Select(match => (Type: match.Groups["name"].Value, file.Folder)))
            .ToLookup(type => type.Type, type => type.Folder, StringComparer.Ordinal);
        foreach (var (name, folder, code) in files)
        {
            foreach (var type in Identifier().Matches(code).Select(match => match.Value).Distinct(StringComparer.Ordinal))
            {
                // A name that the folder has itself means its own type.
                if (foldersByType[type].Contains(folder))
                    continue;
                foreach (var other in foldersByType[type])
                    Add(folder, other, $"{name} uses {type}");
            }
        }
    }

    /// <summary>The folders that have code.</summary>
    public IReadOnlyList<string> Folders { get; }

    /// <summary>The references from a folder to one that comes later in this order, with an example each.</summary>
    public IEnumerable<string> Against(List<string> order) =>
        from user in _references
        from used in user.Value
        where order.IndexOf(used.Key) > order.IndexOf(user.Key)
        select $"{user.Key} -> {used.Key}: {used.Value}";

    /// <summary>The references of one circle, with an example each; empty when the folders have an order.</summary>
    public IReadOnlyList<string> FindCircle()
    {
        // Folders that use nothing but removed ones are removed; what stays at the end has a circle.
        var left = _references.Keys.ToHashSet(StringComparer.Ordinal);
        while (left.RemoveWhere(folder => !_references[folder].Keys.Any(left.Contains)) > 0) { }

        if (left.Count == 0)
            return [];
        var path = new List<string> { left.Order(StringComparer.Ordinal).First() };
        while (true)
        {
            var next = _references[path[^1]].Keys.First(left.Contains);
            var start = path.IndexOf(next);
            path.Add(next);
            if (start >= 0)
                return [.. path.Skip(start).Zip(path.Skip(start + 1), (from, to) => $"{from} -> {to}: {_references[from][to]}")];
        }
    }

    private void Add(string from, string to, string example)
    {
        if (!_references.TryGetValue(from, out var used))
            _references[from] = used = new(StringComparer.Ordinal);
        used.TryAdd(to, example);
    }

    private static string FolderOf(string project, string file, string[] subfolders)
    {
        var path = Path.GetRelativePath(Path.Combine(Repository.Root, project), file);
        return Array.Find(subfolders, folder => path.StartsWith($"{folder}/", StringComparison.Ordinal))
            ?? (path.Split('/') is [var first, _, ..] ? first : TopFiles);
    }

    /// <summary>Without comments and strings, but with the expressions in interpolated strings.</summary>
    private static string WithoutTexts(string code) =>
        Text()
            .Replace(code, match =>
                match.Value.StartsWith('$') ? string.Join(' ', Hole().Matches(match.Value).Select(hole => hole.Value)) : " "
            );

    [GeneratedRegex(
        """//[^\n]*|/\*.*?\*/|\$?\"{3}.*?\"{3}|\$?"(\\.|[^"\\\n])*"|'(\\.|[^'\\\n])+'""",
        RegexOptions.Singleline | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Text();

    [GeneratedRegex(@"\{[^{}]*\}")]
    private static partial Regex Hole();

    /// <summary>A type that is not nested in another stands at the beginning of its line.</summary>
    [GeneratedRegex(
        @"^(?:[a-z]+ )*(?:class|struct|interface|enum|record|delegate [\w<>?,\[\] ]+) (?<name>[A-Z]\w*)",
        RegexOptions.Multiline
    )]
    private static partial Regex Declaration();

    /// <summary>Not behind a dot or before an assignment, where a member stands.</summary>
    [GeneratedRegex(@"(?<![\w.])[A-Z]\w*\b(?! = )")]
    private static partial Regex Identifier();
}
