namespace LogCluster.Harness.Processes;

/// <summary>
/// The programs under test: the native ones that <c>make</c> published, if they are newer than the sources, otherwise those of this build.
/// A native <c>logctl</c> also starts many times faster. The variable NATIVE_PROGRAMS names a directory with both instead.
/// </summary>
public static class Executables
{
    public static string Server { get; } = Find("server", "LogCluster.Server", "logcluster");

    public static string Logctl { get; } = Find("logctl", "LogCluster.Cli", "logctl");

    /// <summary>The program of another project, in the configuration of this build.</summary>
    public static string Built(string project, string? name = null) =>
        Path.Combine(Repository.Root, "artifacts/bin", project, new DirectoryInfo(AppContext.BaseDirectory).Name, name ?? project);

    /// <summary>
    /// A program that <c>src/packaging/install</c> has put below a folder of artifacts, or else one on the path; or null.
    /// </summary>
    public static string? Installed(string program, string folder) =>
        SearchPathWith(folder).Split(':').Select(place => Path.Combine(place, program)).FirstOrDefault(File.Exists);

    /// <summary>A PATH on which a shell finds the same programs as <see cref="Installed"/>.</summary>
    public static string SearchPathWith(string folder) =>
        $"{Path.Combine(Repository.Root, "artifacts", folder, "bin")}:{Environment.GetEnvironmentVariable("PATH")}";

    private static string Find(string folder, string project, string name)
    {
        if (Environment.GetEnvironmentVariable("NATIVE_PROGRAMS") is { Length: > 0 } programs)
            return Path.Combine(programs, name);
        var published = Path.Combine(Repository.Root, "artifacts", folder, name);
        if (File.Exists(published) && File.GetLastWriteTimeUtc(published) >= NewestSource())
            return published;
        return Built(project, name);
    }

    private static DateTime NewestSource() =>
        Directory.EnumerateFiles(Path.Combine(Repository.Root, "src"), "*.cs", SearchOption.AllDirectories).Max(File.GetLastWriteTimeUtc);
}
