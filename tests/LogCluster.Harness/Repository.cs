using System.Reflection;

namespace LogCluster.Harness;

/// <summary>Paths in the working copy from which the tests were built.</summary>
public static class Repository
{
    public static string Root { get; } =
        typeof(Repository)
            .Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(attribute => attribute.Key == "RepositoryRoot")
            .Value!;

    public static string Clients => Path.Combine(Root, "tests/LogCluster.Interop.Tests/clients");
}
