using System.Runtime.CompilerServices;

namespace LogCluster.Architecture.Tests;

/// <summary>The working tree that the tests look at.</summary>
internal static class Repository
{
    /// <summary>Folders that git ignores: made by git, editors, builds and runs.</summary>
    public static readonly string[] Ignored =
    [
        ".git",
        "artifacts",
        "data",
        ".vs",
        ".idea",
        "BenchmarkDotNet.Artifacts",
        "TestResults",
        "obj",
        "bin",
        "node_modules",
        "__pycache__",
    ];

    public static string Root { get; } = FindRoot();

    public static IEnumerable<string> SourceProjects =>
        Directory.EnumerateFiles(Path.Combine(Root, "src"), "*.csproj", SearchOption.AllDirectories).Order(StringComparer.Ordinal);

    /// <summary>Hand-written C# below a folder of the root.</summary>
    public static IEnumerable<string> Code(string folder) =>
        Directory
            .EnumerateFiles(Path.Combine(Root, folder), "*.cs", SearchOption.AllDirectories)
            .Where(file => !file.Contains("/obj/", StringComparison.Ordinal) && !file.Contains("/node_modules/", StringComparison.Ordinal));

    /// <summary>All files except those that git ignores: folders of git, builds, runs and packages.</summary>
    public static IReadOnlyList<string> Files { get; } = [.. FilesIn(new DirectoryInfo(Root)).Order(StringComparer.Ordinal)];

    /// <summary>The path of a file from the root.</summary>
    public static string Relative(string file) => Path.GetRelativePath(Root, file);

    private static IEnumerable<string> FilesIn(DirectoryInfo folder) =>
        folder
            .EnumerateFiles()
            .Select(file => file.FullName)
            .Concat(
                folder.EnumerateDirectories().Where(inner => !Ignored.Contains(inner.Name, StringComparer.Ordinal)).SelectMany(FilesIn)
            );

    private static string FindRoot([CallerFilePath] string here = "")
    {
        var directory = Path.GetDirectoryName(here);
        while (directory is not null && !File.Exists(Path.Combine(directory, "LogCluster.sln")))
            directory = Path.GetDirectoryName(directory);
        return directory ?? throw new InvalidOperationException("LogCluster.sln was not found above the tests");
    }
}
