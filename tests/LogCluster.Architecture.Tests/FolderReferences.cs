using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>
/// Which folders of a project use types of which others. Works on names: a <c>using</c> line says too little, as code sees the types of
/// parent namespaces without one. A folder counts with all folders below it; the files beside the project file count as a folder of their
/// own.
/// </summary>
internal sealed partial class FolderReferences
{
    private const string TopFiles = "(top)";

    /// <summary>By folder: the folders that it uses, each with one example.</summary>
    private readonly SortedDictionary<string, SortedDictionary<string, string>> _references = new(StringComparer.Ordinal);

    /// <param name="project">The project's directory, relative to the root.</param>
    public FolderReferences(string project)
    {
        var files = Repository
            .Code(project)
            .Select(file => (Name: Path.GetFileName(file), Folder: FolderOf(project, file), Code: WithoutTexts(File.ReadAllText(file))))
            .ToList();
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

    private static string FolderOf(string project, string file)
    {
        var parts = Path.GetRelativePath(Path.Combine(Repository.Root, project), file).Split('/');
        return parts.Length == 1 ? TopFiles : parts[0];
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
