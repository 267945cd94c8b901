using System.Diagnostics;
using Xunit;

namespace LogCluster.Harness.Processes;

/// <summary>The programs helm and kubectl, from the path or from where <c>src/packaging/install helm</c> puts them.</summary>
public static class Helm
{
    public static string Chart { get; } = Path.Combine(Repository.Root, "helm/logcluster");

    /// <summary>The reason why the programs cannot run; null if they can.</summary>
    public static string? Missing { get; } =
        Find("helm") is null ? "helm was not found."
        : Find("kubectl") is null ? "kubectl was not found."
        : null;

    public static Tool Run(params string[] args) => new(Find("helm")!, args);

    public static Tool Kubectl(params string[] args) => new(Find("kubectl")!, args);

    /// <summary>A PATH on which a shell finds the same programs.</summary>
    public static string SearchPath => Executables.SearchPathWith("helm");

    /// <summary>What helm would install with these values, hooks included.</summary>
    public static Task<string> TemplateAsync(params string[] args) =>
        Run(["template", "mine", Chart, "--set", "hooks=true", .. args]).OutputAsync();

    /// <summary>Passes connections to this port of the machine on to a service, until the process is killed.</summary>
    public static async Task<Process> ForwardAsync(string service, int port)
    {
        var forward = Process.Start(
            new ProcessStartInfo(Find("kubectl")!, ["port-forward", $"service/{service}", $"{port}"])
            {
                UseShellExecute = false,
                RedirectStandardOutput = true,
            }
        )!;
        // The first line says that it listens.
        await forward.StandardOutput.ReadLineAsync();
        return forward;
    }

    private static string? Find(string program) => Executables.Installed(program, "helm");
}

/// <summary>A test that runs helm. It is skipped if helm is not installed.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class HelmFactAttribute : FactAttribute
{
    public HelmFactAttribute() => Skip = Helm.Missing;
}

/// <summary>Like <see cref="HelmFactAttribute"/>, with data.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class HelmTheoryAttribute : TheoryAttribute
{
    public HelmTheoryAttribute() => Skip = Helm.Missing;
}
