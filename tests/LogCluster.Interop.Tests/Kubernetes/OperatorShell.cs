namespace LogCluster.Interop.Kubernetes;

/// <summary>
/// The shell of somebody who follows the documents: a directory with a copy of the chart, and a context of kubectl that it may change.
/// Disposing deletes the directory, and the namespaces that it has used.
/// </summary>
internal sealed class OperatorShell : IAsyncDisposable
{
    public const string KubernetesPage = "getting-started/kubernetes.md";
    public const string SnapshotsPage = "operate/disk-snapshots.md";

    private const string ImageOfPages = "image.repository=REGISTRY/logcluster,image.tag=VERSION";

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-operator-").FullName;

    private OperatorShell(string space) => Namespace = space;

    public string Namespace { get; }

    public static async Task<OperatorShell> OpenAsync(string name)
    {
        var space = KubernetesCluster.Named is null ? name : $"{NamedCluster.Namespace}-{name}";
        var shell = new OperatorShell(space);
        File.Copy(Environment.GetEnvironmentVariable("KUBECONFIG")!, Path.Combine(shell._directory, "kubeconfig"));
        await shell.RunAsync($"mkdir helm; cp -r '{Helm.Chart}' helm");
        if (KubernetesCluster.Named is { } named)
        {
            var edits = $"s|^  repository: .*|  repository: {named.ImageRepository}|; s|^  tag: .*|  tag: \"{named.ImageTag}\"|";
            await shell.RunAsync($"sed -i '{edits}' helm/logcluster/values.yaml");
        }

        await shell.RunAsync($"kubectl create namespace {space}; kubectl config set-context --current --namespace {space}");
        return shell;
    }

    public Task WriteAsync(string file, string text) => File.WriteAllTextAsync(Path.Combine(_directory, file), text);

    /// <summary>Returns what the commands print to stdout, without the last line feed. Throws if one fails.</summary>
    public async Task<string> RunAsync(string commands) => (await Bash(commands).OutputAsync()).Trim();

    /// <summary>Types the commands under a heading of a page in docs, and returns what they print. Each must succeed.</summary>
    /// <param name="compares">Each must also print what the page shows. False if the cluster is not the one of the page.</param>
    public async Task<string> FollowAsync(string page, string heading, bool compares = true)
    {
        var text = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "docs", page));
        var steps = PageStep.AllOf(text.Split($"\n## {heading}\n")[1].Split("\n## ")[0]);
        Assert.NotEmpty(steps);
        var printed = new List<string>();
        foreach (var step in steps)
        {
            var typed = step
                .Line.Replace("--namespace default", $"--namespace {Namespace}", StringComparison.Ordinal)
                .Replace(ImageOfPages, KubernetesCluster.Named?.ImageValues ?? ImageOfPages, StringComparison.Ordinal)
                .Replace("REGISTRY/", "", StringComparison.Ordinal);
            // kubectl exec carries stdout and stderr apart, so either may arrive first.
            var tool = typed.StartsWith("kubectl exec", StringComparison.Ordinal) ? Bash(typed) : Bash(typed).WithErrorsInOutput();
            var (exitCode, results, errors) = await tool.TryAsync();
            var output = results + errors;
            Assert.True(exitCode == 0, $"{typed}\n{output}");
            var isShown = new[] { output, errors + results }.Any(order =>
                step.Shows(WithoutEndedWatches(order).Replace(Namespace, "default", StringComparison.Ordinal), masksNumbers: true)
            );
            Assert.True(isShown || !compares, $"{typed} printed\n{output}But {page} shows\n{step.Shown}");
            printed.Add(output);
        }

        return string.Concat(printed);
    }

    public Task ProduceAsync(string value, string pod = "mine-0") =>
        RunAsync($"echo {value} | kubectl exec -i {pod} -- logctl produce orders");

    public Task<string> ConsumeAsync(string pod = "mine-0") => RunAsync($"kubectl exec {pod} -- logctl consume orders");

    /// <summary>Completes when the quorum has so many voters.</summary>
    public Task VotersAsync(int count) =>
        RunAsync($"until [ $(kubectl exec mine-0 -- logctl quorum describe -o jsonl | grep -vc observer) = {count} ]; do sleep 1; done");

    /// <summary>Helm sometimes logs a warning when it cancels a watch of its own.</summary>
    private static string WithoutEndedWatches(string output) =>
        string.Join('\n', output.Split('\n').Where(line => !line.Contains("Warning: watch ended with error", StringComparison.Ordinal)));

    private Tool Bash(string commands) =>
        new(
            "env",
            "-C",
            _directory,
            $"PATH={Helm.SearchPath}",
            $"KUBECONFIG={_directory}/kubeconfig",
            "bash",
            "-eo",
            "pipefail",
            "-c",
            commands
        );

    public async ValueTask DisposeAsync()
    {
        var current = await RunAsync("kubectl config view --minify -o jsonpath={..namespace}");
        foreach (var space in new[] { Namespace, current }.Distinct(StringComparer.Ordinal))
            await RunAsync($"kubectl delete -n {space} statefulset,pod --all --now; kubectl delete namespace {space} --wait=false");
        Directory.Delete(_directory, recursive: true);
    }
}
