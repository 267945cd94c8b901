using System.Text.RegularExpressions;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>
/// Types the commands of the pages for users. An example in a block must succeed. A command in a sentence may be meant for a broken
/// cluster, so the program only has to understand it.
/// </summary>
public sealed partial class PageCommandsTests : IDisposable
{
    /// <summary>On a busy machine, the Ctrl-C that ends <c>--follow</c> may come before the program has its handler.</summary>
    private const int InterruptedDuringStart = 130;

    /// <summary>These cannot run here, so the shell only checks their syntax.</summary>
    private static readonly string[] NotRun =
    [
        // They need the packages, root or systemd. "make dist" installs and uses both packages.
        "sudo apt install ./artifacts/dist/logcluster_VERSION_amd64.deb",
        "sudo systemctl enable --now logcluster",
        "journalctl -u logcluster",
        "tar xzf logcluster-VERSION-linux-x64.tar.gz",
        "logcluster-VERSION-linux-x64/bin/logcluster",
        "export PATH=\"$PWD/artifacts/server:$PWD/artifacts/logctl:$PATH\"",
        // They need a secured Kafka cluster. KafkaSourceTests and SecuredStandbyTests run such commands.
        "logctl standby start kafka.example.com:9096 --source-config kafka.properties --exclude '_*' --throttle 50MB",
        "logctl standby status --wait 12h",
        // It needs Kubernetes.
        "kubectl port-forward mine-0 9192",
        // They need an engine for containers, where "make image-test" loads and runs the images.
        "docker load --input artifacts/image/logcluster-0.13.0-image-amd64.tar.xz",
        "docker run --detach --name kafka -p 127.0.0.1:9092:9092 logcluster:0.13.0",
        "docker load --input artifacts/image/logcluster-8.4.0-compat-0.13.0-image-amd64.tar.xz",
        "docker load --input artifacts/image/logcluster-4.2-rabbitmq-0.13.0-image-amd64.tar.xz",
    ];

    private static readonly string[] Clients = ["logctl", "kcat", "curl"];
    private static readonly string[] OnNodes = ["logcluster", "tar"];

    private readonly TemporaryDirectory _directory = new();

    [Fact]
    public async Task Each_command_is_tried_or_listed()
    {
        var untried = UserPages.Commands.Except(CommandsOf([.. Clients, .. OnNodes, "make", "helm"]), StringComparer.Ordinal);
        Assert.Equal(NotRun.Order(StringComparer.Ordinal), untried.Order(StringComparer.Ordinal));
        await new Tool("bash", "-n", "-c", string.Join('\n', NotRun)).RunAsync();
    }

    [Fact]
    public async Task The_commands_of_clients_work()
    {
        var http = $"127.0.0.1:{Ports.Free()}";
        await using var broker = await BrokerProcess.StartAsync($"logcluster.http.listener={http}");
        _directory.Write("server.properties", "log.dirs=./data\n");
        var logctl = new Logctl(broker.Bootstrap)
            .With("PATH", $"{Path.GetDirectoryName(Executables.Server)}:{Environment.GetEnvironmentVariable("PATH")}")
            .In(_directory.Path)
            .With("XDG_CONFIG_HOME", _directory.Path)
            .With("LOGCLUSTER_CONTEXT", "");
        (await logctl.RunAsync("topics create before orders")).Succeeded();
        (await logctl.RunAsync("offsets commit billing --offset before:0=0 --execute")).Succeeded();
        Assert.True(CommandsOf(Clients).Count > 15);
        foreach (var line in CommandsOf(Clients))
        {
            var typed = Replace(
                line,
                ("kubectl exec mine-0 -- ", ""),
                ("localhost:9092", broker.Bootstrap),
                ("127.0.0.1:9464", http),
                ("curl ", "curl --fail --noproxy '*' "),
                ("GROUP", "billing"),
                ("TOPIC", "orders"),
                ("DIRECTORY", broker.DataDirectory),
                ("10m", "5s"),
                ("2m", "5s")
            );
            var result = await logctl.RunInShellAsync(typed);
            var isInterrupted = result.ExitCode == InterruptedDuringStart || result.Errors.Trim() == "Interrupted.";
            if (!isInterrupted || !Logctl.RunsUntilInterrupted(typed))
                Judge(line, result.ExitCode, result.Errors + result.Output);
        }
    }

    [Fact]
    public async Task The_commands_of_nodes_work()
    {
        _directory.Write("server.properties", "log.dirs=./data\n");
        var port = RunningNodes.FreePorts();
        // The first start creates the data that the pages back up.
        foreach (var line in CommandsOf(OnNodes).Prepend("logcluster server.properties").Distinct(StringComparer.Ordinal))
        {
            var typed = Replace(line, ("logcluster dev", $"logcluster dev --port {port}"), ("KEY", "log.dirs"));
            using var nodes = new RunningNodes(_directory.Path, $"export LOGCLUSTER_LISTENERS=PLAINTEXT://127.0.0.1:{port}; {typed}");
            var ready = await nodes.FindAsync(" is ready on ");
            if (ready is not null)
                nodes.PressControlC();
            Judge(line, await nodes.EndAsync(), nodes.Output);
        }
    }

    [Fact]
    public async Task A_node_accepts_each_configuration()
    {
        Assert.NotEmpty(UserPages.Blocks("properties"));
        foreach (var block in UserPages.Blocks("properties"))
            await new Tool(Executables.Server, "config", _directory.Write("server.properties", block)).RunAsync();
    }

    /// <summary>The targets take minutes, and one of them runs this test. So make only prints what it would do.</summary>
    [Fact]
    public async Task Make_knows_each_target()
    {
        foreach (var line in CommandsOf("make"))
            await new Tool("sh", "-c", $"make --dry-run -C '{Repository.Root}' MAKE=true{line["make".Length..]}").RunAsync();
    }

    /// <summary>Without Kubernetes, helm only renders the chart with the same values.</summary>
    [HelmFact]
    public async Task The_chart_accepts_the_values_of_each_installation_and_upgrade()
    {
        // A block with services is a compose file.
        var blocks = UserPages.Blocks("yaml").Where(block => !block.StartsWith("services:", StringComparison.Ordinal));
        var values = _directory.Write("values.yaml", string.Concat(blocks));
        // The steps of a recovery build on each other's values, so they do not render alone.
        var steps = PageStep
            .AllOf(await File.ReadAllTextAsync(Path.Combine(Repository.Root, "docs/getting-started/kubernetes.md")))
            .Select(step => step.Line)
            .Where(line =>
                line.Split(' ') is ["helm", "install" or "upgrade", ..] && !line.Contains("recoverQuorum", StringComparison.Ordinal)
            );
        foreach (var line in CommandsOf("helm").Concat(steps))
        {
            Assert.Matches("^helm (install|upgrade) mine helm/logcluster ", line);
            await Helm.TemplateAsync(Replace(line, (" --reset-then-reuse-values", ""), ("values.yaml", values), ("'", "")).Split(' ')[4..]);
        }
    }

    private static void Judge(string line, int exitCode, string printed)
    {
        // Sentences name some commands without their arguments.
        string[] requests = [": specify the ", "is required", "requires --cluster-id"];
        var isUnderstood = exitCode == 1 || (exitCode == 2 && requests.Any(printed.Contains));
        Assert.True(
            exitCode == 0 || (isUnderstood && !UserPages.Examples.Contains(line, StringComparer.Ordinal)),
            $"{line}: exit code {exitCode}\n{printed}"
        );
        Assert.DoesNotContain("failed with an internal error", printed, StringComparison.Ordinal);
    }

    private static List<string> CommandsOf(params string[] programs) =>
        [
            .. UserPages
                .Commands.Except(NotRun, StringComparer.Ordinal)
                .Except(NotRun, StringComparer.Ordinal)
                .Where(line => programs.Contains(BeforeProgram().Replace(line, "").Split(' ')[0], StringComparer.Ordinal)),
        ];

    private static string Replace(string line, params (string Shown, string Typed)[] names) =>
        names.Aggregate(line, (text, name) => text.Replace(name.Shown, name.Typed, StringComparison.Ordinal));

    public void Dispose() => _directory.Dispose();

    [GeneratedRegex(@"^(echo .*\| |kubectl exec mine-0 -- |[A-Z_]+=\S+ )+", RegexOptions.ExplicitCapture)]
    private static partial Regex BeforeProgram();
}
