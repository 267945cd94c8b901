using System.Diagnostics;

namespace LogCluster.Interop.Kubernetes;

/// <summary>
/// The Kubernetes of the tests: a <see cref="NamedCluster"/>, or else one of their own, which the program in KUBE_MINI runs on this
/// machine. That one has three machines in three zones and Kubernetes' own control plane. Its kubelet runs containers as plain processes,
/// with the published binaries. Disposing ends it.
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
    private bool _isReady;

    /// <summary>The reason why no test runs; null if they do.</summary>
    public static string? Missing { get; } =
        Environment.GetEnvironmentVariable("KUBERNETES_TESTS") is null ? "make helm-test runs it" : Helm.Missing;

    /// <summary>Null if the tests start their own.</summary>
    internal static NamedCluster? Named => NamedCluster.FromEnvironment();

    /// <summary>Where this machine reaches the node ports; null if it does not.</summary>
    public static string? NodeAddress => Named is { } named ? named.NodeAddress : "127.0.0.1";

    /// <summary>The directory that <c>tests/setup/previous-release</c> has built; null if there is none.</summary>
    public static string? PreviousRelease { get; } =
        Environment.GetEnvironmentVariable("PREVIOUS_RELEASE") is { Length: > 0 } directory ? directory : null;

    public static string PreviousServer => $"{PreviousRelease}/logcluster";

    /// <summary>Three healthy nodes that the tests share. A test that removes or scales nodes installs its own.</summary>
    internal async Task<Release> ReleaseAsync()
    {
        string[] listeners =
        [
            $"listeners[2].name=single,listeners[2].port={IngressPort},listeners[2].type=ingress,listeners[2].host=localhost",
            $"listeners[3].name=balanced,listeners[3].port=9095,listeners[3].type=loadBalancer,listeners[3].host={BalancedHost}",
            // A node port by chance could be one of those that the tests choose.
            "listeners[3].service.allocateLoadBalancerNodePorts=false",
        ];
        // Another cluster may have no load balancers, or public ones.
        _release ??= await Release.InstallAsync(ReleaseName, 32100, "--set", Named is null ? string.Join(',', listeners) : listeners[0]);
        await _release.HealthyAsync();
        return _release;
    }

    private string Program => Path.Combine(_directory, "kube-mini");

    public async Task InitializeAsync()
    {
        if (Missing is not null)
            return;
        await (Named?.EnterAsync(Path.Combine(_directory, "kubeconfig")) ?? StartAsync());
        _isReady = true;
    }

    private async Task StartAsync()
    {
        Assert.True(Environment.IsPrivilegedProcess, "KUBE_MINI needs root.");
        await new Tool("bash", "-ec", $"xz -dkc \"$KUBE_MINI\" >{Program}; chmod +x {Program}").RunAsync();
        // The machine's own programs stand for those of busybox.
        List<string> images = ["busybox: {}", AddImage("logcluster", Executables.Server, Executables.Logctl)];
        if (PreviousRelease is not null)
            images.Add(AddImage(PreviousImage, PreviousServer, $"{PreviousRelease}/logctl"));
        // The user of the containers reads them.
        await new Tool("chmod", "-R", "a+rX", _directory).RunAsync();
        await File.WriteAllLinesAsync(Path.Combine(_directory, "images.yaml"), images);
        await MachinesAsync("up", "--images", Path.Combine(_directory, "images.yaml"));
        // A bridge without an address of its own takes the lowest of its ports. When a job came or went, the pods would send to the former
        // one, and a client would miss that a stopping node has closed its connection.
        await new Tool("ip", "link", "set", "kubemini0", "address", "02:00:00:00:00:01").RunAsync();
        Environment.SetEnvironmentVariable("KUBECONFIG", Path.Combine(_directory, "kubernetes", "kubeconfig"));
    }

    /// <summary>Copies both binaries, and returns the entry for the list of images.</summary>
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
        if (File.Exists(Program))
            await MachinesAsync("down", "--purge");
        else if (_isReady)
            await NamedCluster.LeaveAsync();
        Directory.Delete(_directory, recursive: true);
    }
}

/// <summary>The powers that a test needs beyond its namespace.</summary>
internal enum Needs
{
    Nothing,

    /// <summary>Its clients run on this machine.</summary>
    NodePorts,

    /// <summary>It changes machines, reads volumes, relies on zones or balancers, or runs programs of this machine in a pod.</summary>
    OwnCluster,

    /// <summary>Like <see cref="OwnCluster"/>, with the programs of the previous release.</summary>
    PreviousRelease,
}

/// <summary>A test on a real Kubernetes. It is skipped unless <c>make helm-test</c> runs it on one that has what it needs.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class KubernetesFactAttribute : FactAttribute
{
    public KubernetesFactAttribute(Needs needs = Needs.Nothing) =>
        Skip = KubernetesCluster.Missing
            ?? needs switch
            {
                Needs.NodePorts when KubernetesCluster.NodeAddress is null => "it needs node ports: set KUBE_NODE_ADDRESS",
                Needs.OwnCluster or Needs.PreviousRelease when KubernetesCluster.Named is not null =>
                    "it needs power over the whole cluster",
                Needs.PreviousRelease when KubernetesCluster.PreviousRelease is null =>
                    "there is no tag v* before HEAD, and PREVIOUS names no revision",
                _ => null,
            };
}

/// <summary>A machine has room for one Kubernetes, so its tests share it and run one after the other.</summary>
[CollectionDefinition(nameof(OnKubernetes))]
public sealed class OnKubernetes : ICollectionFixture<KubernetesCluster>;
