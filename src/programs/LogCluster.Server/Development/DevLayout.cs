using LogCluster.Rules;
using LogCluster.Server.Http;

namespace LogCluster.Server.Development;

/// <summary>The ports and directories of the nodes of <c>logcluster dev</c>. Their ids start at 1, and all listen on loopback.</summary>
/// <param name="Port">The port for clients of node 1. The other nodes have the next ones.</param>
internal sealed record DevLayout(int NodeCount = 1, int Port = 9092, string? GivenDirectory = null)
{
    /// <summary>The most nodes that <c>logcluster dev</c> starts. Each node is a voter, and a larger quorum only gets slower.</summary>
    public const int NodeCountMax = 9;

    public const int ControllerPortOffset = 100;
    public const int ConsolePortOffset = 200;
    public const int AmqpPortOffset = 5672 - 9092;
    public const int ManagementPortOffset = 15672 - 9092;
    public const int RegistryPortOffset = 8081 - 9092;
    public const string AmqpKey = "amqp.listeners";
    public const int PortMax = ushort.MaxValue - ConsolePortOffset - NodeCountMax;

    public string Directory => Path.GetFullPath(GivenDirectory ?? (NodeCount == 1 ? "data" : "data/cluster"));

    public IEnumerable<int> Ids => Enumerable.Range(1, NodeCount);

    public string Advice =>
        $"{Addresses}Only this machine can connect. Ctrl-C stops it and keeps the data.{(HasRabbitLogins ? '\n' : ' ')}{FirstSteps}";

    /// <summary>RabbitMQ's settings name the users, so neither guest nor a client without authentication gets in.</summary>
    public bool HasRabbitLogins { get; init; }

    private string FirstSteps =>
        HasRabbitLogins
            ? $"All ports require authentication. Try: logctl -b {AddressOf(1)} --user USER queues list"
            : $"""
                Try in another terminal:
                  echo 'hello, world' | kcat -b {AddressOf(1)} -P -t greetings
                  kcat -b {AddressOf(1)} -C -t greetings -o beginning -e
                """;

    /// <summary><c>logcluster.http.listener</c> as the user gave it. The first node gets it, and the others the next ports.</summary>
    public string? HttpListener { get; init; }

    /// <summary>The settings that override the user's, because nodes cannot share them.</summary>
    public string[] OverridesOf(int id) =>
        [
            .. Moved("logcluster.http.listener", HttpListener, id),
            .. Moved(AmqpKey, AmqpListener, id),
            .. Moved(ManagementPort.ListenerKey, ManagementListener, id),
            .. Moved(RegistryCall.ListenerKey, RegistryListener, id),
        ];

    /// <summary><c>amqp.listeners</c> as the user gave it. It moves like <see cref="HttpListener"/>.</summary>
    public string? AmqpListener { get; init; }

    /// <summary>The port of the first node's usual AMQP listener; null if it follows <see cref="Port"/>.</summary>
    public int? GivenAmqpPort { get; init; }

    /// <summary>The nodes that have the usual AMQP listener.</summary>
    public IReadOnlyList<int> AmqpIds { get; init; } = [];

    /// <summary>The same two for the management API.</summary>
    public string? ManagementListener { get; init; }

    public IReadOnlyList<int> ManagementIds { get; init; } = [];

    /// <summary>The same two for the schema registry.</summary>
    public string? RegistryListener { get; init; }

    public IReadOnlyList<int> RegistryIds { get; init; } = [];

    private string Addresses => ConsoleAdvice + AmqpAdvice + ManagementAdvice + RegistryAdvice;

    private string RegistryAdvice =>
        RegistryIds is [var first, ..] ? $"The schema registry is at http://localhost:{RegistryPortOf(first)}\n" : "";

    private string ManagementAdvice =>
        ManagementIds is [var first, ..]
            ? $"The RabbitMQ management API is at http://localhost:{ManagementPortOf(first)}/api/overview\n"
            : "";

    private string AmqpAdvice =>
        AmqpIds is [var first, ..]
            ? $"RabbitMQ clients connect to amqp://{(HasRabbitLogins ? "USER:PASSWORD" : "guest:guest")}@localhost:{AmqpPortOf(first)}\n"
            : "";

    /// <summary>False if the user has chosen another listener for the console, or none.</summary>
    public bool HasUsualConsole { get; init; } = true;

    private string ConsoleAdvice =>
        HasUsualConsole
            ? "The console is at "
                + $"http://localhost:{Port + ConsolePortOffset}{(NodeCount > 1 ? ", and on the next ports for the other nodes" : "")}\n"
            : "";

    public string AddressOf(int id) => $"127.0.0.1:{Port + id - 1}";

    public int AmqpPortOf(int id) => (GivenAmqpPort ?? Port + AmqpPortOffset) + id - 1;

    public int ManagementPortOf(int id) => Port + ManagementPortOffset + id - 1;

    public int RegistryPortOf(int id) => Port + RegistryPortOffset + id - 1;

    public string LogOf(int id) => Path.Combine(Directory, $"{id}.log");

    /// <summary>Returns the settings of one node, each as NAME=VALUE.</summary>
    public string[] SettingsOf(int id)
    {
        if (NodeCount == 1)
            return
            [
                $"listeners=PLAINTEXT://{AddressOf(id)}",
                $"log.dirs={Directory}",
                ConsoleOf(id),
                .. AmqpOf(id),
                .. ManagementOf(id),
                .. RegistryOf(id),
            ];
        var replicas = Math.Min(NodeCount, 3);
        return
        [
            $"node.id={id}",
            $"log.dirs={DataOf(id)}",
            ConsoleOf(id),
            .. AmqpOf(id),
            .. ManagementOf(id),
            .. RegistryOf(id),
            $"listeners=PLAINTEXT://{AddressOf(id)},CONTROLLER://{ControllerOf(id)}",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.bootstrap.servers={string.Join(',', Ids.Select(ControllerOf))}",
            "controller.quorum.auto.join.enable=true",
            $"default.replication.factor={replicas}",
            $"offsets.topic.replication.factor={replicas}",
            $"transaction.state.log.replication.factor={replicas}",
        ];
    }

    /// <summary>Says why these nodes would not serve the data that the directory has; null if they would.</summary>
    public string? FindConflict()
    {
        var formerCount = Enumerable.Range(1, NodeCountMax).LastOrDefault(id => HasData(DataOf(id)));
        if (formerCount > NodeCount)
            return $"{Directory} contains the data of {formerCount} nodes. Use --nodes {formerCount}, or another --dir.";
        return NodeCount > 1 && HasData(Directory)
            ? $"{Directory} contains the data of a single node. Use --nodes 1, or another --dir."
            : null;
    }

    private static bool HasData(string directory) => File.Exists(Path.Combine(directory, "meta.properties"));

    private string ConsoleOf(int id) => $"logcluster.console.listener=localhost:{Port + ConsolePortOffset + id - 1}";

    private string[] AmqpOf(int id) => AmqpIds.Contains(id) ? [$"{AmqpKey}=PLAINTEXT://localhost:{AmqpPortOf(id)}"] : [];

    private string[] ManagementOf(int id) =>
        ManagementIds.Contains(id) ? [$"{ManagementPort.ListenerKey}=localhost:{ManagementPortOf(id)}"] : [];

    /// <summary>Any node may lead the schemas, so one whose port is taken gets a free one.</summary>
    private string[] RegistryOf(int id) =>
        RegistryIds is [] ? [] : [$"{RegistryCall.ListenerKey}=localhost:{(RegistryIds.Contains(id) ? RegistryPortOf(id) : 0)}"];

    private static string[] Moved(string key, string? listener, int id) =>
        listener?.LastIndexOf(':') is >= 0 and int colon && ushort.TryParse(listener.AsSpan(colon + 1), out var port) && port > 0
            ? [$"{key}={listener[..colon]}:{port + id - 1}"]
            : [];

    private string DataOf(int id) => Path.Combine(Directory, $"{id}");

    private string ControllerOf(int id) => $"127.0.0.1:{Port + ControllerPortOffset + id - 1}";
}
