using System.Diagnostics;

namespace LogCluster.Interop.Kubernetes;

/// <summary>
/// A real Kubernetes with three machines in three zones, on this machine: its control plane is Kubernetes' own, and its kubelet runs
/// containers as plain processes. It runs the published programs. Disposing ends it.
/// </summary>
public sealed class KubernetesCluster : IAsyncLifetime
{
    public const string ReleaseName = "shared";

    /// <summary>The first port of the listener that has one host name for all nodes. The next ports belong to the nodes.</summary>
    public const int IngressPort = 32_190;

    /// <summary>The names of the nodes behind load balancers.</summary>
    public const string BalancedHost = "kafka-{id}.example.com";

    /// <summary>The image with the programs of <see cref="PreviousRelease"/>.</summary>
    public const string PreviousImage = "previous";

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-kubernetes-").FullName;
    private Release? _release;

    /// <summary>The reason why it cannot run; null if it can.</summary>
    public static string? Missing { get; } =
        Environment.GetEnvironmentVariable("KUBERNETES_TESTS") is null
            ? "make helm-test runs it"
            : Helm.Missing
                ?? (
                    Environment.UserName != "root" ? "it needs root"
                    : Archive is null ? "../shared/peers/kubernetes was not found"
                    : null
                );

    /// <summary>The directory that <c>tests/setup/previous-release</c> has built; null if there is none.</summary>
    public static string? PreviousRelease { get; } =
        Environment.GetEnvironmentVariable("PREVIOUS_RELEASE") is { Length: > 0 } directory ? directory : null;

    public static string PreviousServer => $"{PreviousRelease}/server/logcluster";

    private static string? Archive
    {
        get
        {
            var path = Path.GetFullPath(Path.Combine(Repository.Root, "../shared/peers/kubernetes/kube-mini.xz"));
            return File.Exists(path) ? path : null;
        }
    }

    /// <summary>Three healthy nodes that the tests share. A test that removes or scales nodes installs its own.</summary>
    internal async Task<Release> ReleaseAsync()
    {
        _release ??= await Release.InstallAsync(
            ReleaseName,
            32100,
            "--set",
            $"listeners[2].name=balanced,listeners[2].port=9095,listeners[2].type=loadBalancer,listeners[2].host={BalancedHost}",
            // A node port by chance could be one of those that the tests choose.
            "--set",
            "listeners[2].service.allocateLoadBalancerNodePorts=false",
            "--set",
            $"listeners[3].name=single,listeners[3].port={IngressPort},listeners[3].type=ingress,listeners[3].host=localhost"
        );
        await _release.HealthyAsync();
        return _release;
    }

    private string Program => Path.Combine(_directory, "kube-mini");

    public async Task InitializeAsync()
    {
        if (Missing is not null)
            return;
        await new Tool("bash", "-c", $"xz -dkc {Archive} >{Program}; chmod +x {Program}").RunAsync();
        // The machine's own programs stand for those of busybox.
        List<string> images = ["busybox: {}", AddImage("logcluster", Executables.Server, Executables.Logctl)];
        if (PreviousRelease is not null)
            images.Add(AddImage(PreviousImage, PreviousServer, $"{PreviousRelease}/logctl/logctl"));
        // The user of the containers reads them.
        await new Tool("chmod", "-R", "a+rX", _directory).RunAsync();
        await File.WriteAllLinesAsync(Path.Combine(_directory, "images.yaml"), images);
        await MachinesAsync("up", "--images", Path.Combine(_directory, "images.yaml"));
        // A bridge without an address of its own takes the lowest of its ports. When a job came or went, the pods would send to the former
        // one, and a client would miss that a stopping node has closed its connection.
        await new Tool("ip", "link", "set", "kubemini0", "address", "02:00:00:00:00:01").RunAsync();
        Environment.SetEnvironmentVariable("KUBECONFIG", Path.Combine(_directory, "kubernetes", "kubeconfig"));
    }

    /// <summary>Copies both programs, and returns the entry for the list of images.</summary>
    private string AddImage(string name, string server, string logctl)
    {
        var programs = Directory.CreateDirectory(Path.Combine(_directory, name)).FullName;
        File.Copy(server, Path.Combine(programs, "logcluster"));
        File.Copy(logctl, Path.Combine(programs, "logctl"));
        return $$"""
            {{name}}:
              dir: {{name}}
              mount: /usr/local/logcluster
              entrypoint: [/usr/local/logcluster/logcluster]
              user: "1654:1654"
              env: {DOTNET_EnableDiagnostics: "0"}
            """;
    }

    /// <summary>Runs a command of the program that plays the machines: <c>node stop node-2</c> is a power cut.</summary>
    public async Task MachinesAsync(string command, params string[] args)
    {
        // The program may leave processes behind that keep its outputs open, so nothing reads those.
        var start = new ProcessStartInfo(
            "bash",
            [
                "-c",
                "exec \"$@\" >\"$0\" 2>&1 </dev/null",
                Path.Combine(_directory, "log"),
                Program,
                command,
                "--dir",
                Path.Combine(_directory, "kubernetes"),
                .. args,
            ]
        );
        using var process = Process.Start(start)!;
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, await File.ReadAllTextAsync(Path.Combine(_directory, "log")));
    }

    public async Task DisposeAsync()
    {
        if (Missing is null)
            await MachinesAsync("down", "--purge");
        Directory.Delete(_directory, recursive: true);
    }
}

/// <summary>A test on a real Kubernetes. It is skipped unless <c>make helm-test</c> runs it.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class KubernetesFactAttribute : FactAttribute
{
    public KubernetesFactAttribute() => Skip = KubernetesCluster.Missing;
}

/// <summary>Like <see cref="KubernetesFactAttribute"/>, for a test that needs the previous release.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class PreviousReleaseFactAttribute : FactAttribute
{
    public PreviousReleaseFactAttribute() =>
        Skip = KubernetesCluster.Missing
            ?? (KubernetesCluster.PreviousRelease is null ? "there is no tag v* before HEAD, and PREVIOUS names no revision" : null);
}

/// <summary>A machine has room for one Kubernetes, so its tests share it and run one after the other.</summary>
[CollectionDefinition(nameof(OnKubernetes))]
public sealed class OnKubernetes : ICollectionFixture<KubernetesCluster>;
