using System.Text.Json;

namespace LogCluster.Interop.Kubernetes;

/// <summary>An installation of the chart, which clients outside reach by node ports. Disposing removes it with its volumes.</summary>
internal sealed class Release : IAsyncDisposable
{
    /// <summary>The values that an unauthenticated node port and an upgrade require. Earlier charts reject them.</summary>
    private static readonly string[] Choices = ["--set", $"{ChartTests.Exposed},networkPolicy.namespaces={{monitoring}}"];

    private readonly string _name;
    private readonly string[] _values;

    private Release(string name, int nodePort)
    {
        (_name, NodePort) = (name, nodePort);
        string[] listeners = ["name=inside,port=9092,type=internal", $"name=outside,port=9094,type=nodePort,nodePort={nodePort}"];
        // Kubernetes calls this size 1Gi, which must not keep a later upgrade from being accepted.
        _values =
        [
            "--set",
            "persistence.size=1024Mi",
            .. KubernetesCluster.Named is { } named ? ["--set", named.ImageValues] : Array.Empty<string>(),
            .. listeners.SelectMany(
                (listener, index) => listener.Split(',').SelectMany(field => new[] { "--set", $"listeners[{index}].{field}" })
            ),
        ];
    }

    public int NodePort { get; }

    public string Bootstrap => $"{KubernetesCluster.NodeAddress}:{NodePort}";

    public static Task<Release> InstallAsync(string name, int nodePort, params string[] args) =>
        InstallAsync(Helm.Chart, name, nodePort, args);

    /// <param name="chart">A packed chart of an earlier release, or the present one. Upgrades use the present one.</param>
    public static async Task<Release> InstallAsync(string chart, string name, int nodePort, string[] args)
    {
        var release = new Release(name, nodePort);
        await release.Run("install", chart, args).RunAsync();
        return release;
    }

    public Task InstallAsync(params string[] args) => Run("install", Helm.Chart, args).RunAsync();

    /// <summary>Completes when every pod has the new configuration and is ready.</summary>
    public async Task UpgradeAsync(params string[] args)
    {
        await Run("upgrade", Helm.Chart, args).RunAsync();
        await KubectlAsync("rollout", "status", $"statefulset/{_name}", "--timeout=110s");
    }

    /// <summary>Returns to an earlier revision; the first is 1. Completes as an upgrade does.</summary>
    public async Task RollBackAsync(int revision)
    {
        await Helm.Run("rollback", _name, $"{revision}", "--wait", "--timeout", "110s").RunAsync();
        await KubectlAsync("rollout", "status", $"statefulset/{_name}", "--timeout=110s");
    }

    /// <summary>Makes an upgrade that must fail, and returns what helm said.</summary>
    public async Task<string> FailToUpgradeAsync(params string[] args)
    {
        var (exitCode, output, errors) = await Run("upgrade", Helm.Chart, args).TryAsync();
        Assert.NotEqual(0, exitCode);
        return output + errors;
    }

    private Tool Run(string command, string chart, string[] args) =>
        Helm.Run([command, _name, chart, "--wait", "--timeout", "110s", .. _values, .. chart == Helm.Chart ? Choices : [], .. args]);

    /// <summary>Runs logctl in one of the pods.</summary>
    public Task<string> LogctlAsync(params string[] args) =>
        KubectlAsync(["exec", $"{_name}-0", "--", "logctl", "--bootstrap", $"{_name}:9092", .. args]);

    /// <summary>Completes when nothing is wrong in the cluster.</summary>
    public Task HealthyAsync() => LogctlAsync("health", "--wait", "100s");

    public async Task<JsonElement> PodAsync(int id) => JsonElement.Parse(await KubectlAsync("get", "pod", $"{_name}-{id}", "-o", "json"));

    public static bool IsReady(JsonElement pod) =>
        pod.GetProperty("status")
            .GetProperty("conditions")
            .EnumerateArray()
            .Any(condition =>
                condition.GetProperty("type").GetString() == "Ready" && condition.GetProperty("status").GetString() == "True"
            );

    public async Task<string[]> PodIdsAsync() =>
        (
            await KubectlAsync(
                "get",
                "pods",
                "-l",
                $"app.kubernetes.io/name=logcluster,app.kubernetes.io/instance={_name}",
                "-o",
                "jsonpath={.items[*].metadata.uid}"
            )
        ).Split(' ');

    /// <summary>Completes when the nodes have stopped: they must not wait for each other.</summary>
    public async Task UninstallAsync()
    {
        await Helm.Run("uninstall", _name, "--wait", "--timeout", "110s").RunAsync();
        await KubectlAsync("wait", "--for=delete", "pod", "-l", $"app.kubernetes.io/instance={_name}", "--timeout=60s");
    }

    public static async Task<string> KubectlAsync(params string[] args) => (await Helm.Kubectl(args).OutputAsync()).Trim();

    public async ValueTask DisposeAsync()
    {
        await Helm.Run("uninstall", _name, "--ignore-not-found", "--wait", "--timeout", "110s").RunAsync();
        await KubectlAsync("delete", "pvc", "-l", $"app.kubernetes.io/instance={_name}", "--wait=true", "--timeout=60s");
    }
}
