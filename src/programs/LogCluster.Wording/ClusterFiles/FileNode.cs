using LogCluster.Admin.Connections;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>A value of a YAML or JSON file, with its line. A scalar keeps its text, so that the name 007 does not become 7.</summary>
internal abstract record FileNode(long Line)
{
    /// <summary>The nesting limit, which bounds the recursion of the readers.</summary>
    public const int DepthMax = 32;

    public sealed record Null(long Line) : FileNode(Line);

    /// <summary>A string, a number or a Boolean. Only an unquoted scalar can be a number or a Boolean.</summary>
    public sealed record Scalar(long Line, string Text, bool IsQuoted) : FileNode(Line);

    public sealed record Sequence(long Line, List<FileNode> Items) : FileNode(Line);

    /// <summary>Fields in the order of the file. A name may be repeated.</summary>
    public sealed record Mapping(long Line, List<(Scalar Name, FileNode Value)> Fields) : FileNode(Line);
}

/// <summary>A position in a file, for error messages.</summary>
/// <param name="Path">The JSONPath of a value, such as <c>$.topics[0].name</c>; null for a syntax error.</param>
internal readonly record struct FilePlace(string File, long Line, string? Path = null)
{
    public FilePlace Field(FileNode.Scalar name) => new(File, name.Line, $"{Path}.{Excerpt.Of(name.Text)}");

    public FilePlace Item(int index, FileNode item) => new(File, item.Line, $"{Path}[{index}]");

    public AdminException Error(string reason) => new($"{File}, line {Line}{(Path is null ? "" : $", at {Path}")}: {reason}");
}
