namespace LogCluster.Server.Development;

/// <summary>The ports and directories of the nodes of <c>logcluster dev</c>. Their ids start at 1, and all listen on loopback.</summary>
/// <param name="Port">The client port of node 1. The other nodes use consecutive ports.</param>
internal sealed record DevLayout(int NodeCount = 1, int Port = DevLayout.DefaultPort, string? GivenDirectory = null)
{
    /// <summary>The most nodes that <c>logcluster dev</c> starts. Each node is a voter, and a larger quorum only gets slower.</summary>
    public const int NodeCountMax = 9;

    public const int ControllerPortOffset = 100;
    public const int ConsolePortOffset = 200;
    public const int DefaultPort = 9092;
    public const int PortMax = ushort.MaxValue - ConsolePortOffset - NodeCountMax;

    public string Directory => Path.GetFullPath(GivenDirectory ?? (NodeCount == 1 ? "data" : "data/cluster"));

    public IEnumerable<int> Ids => Enumerable.Range(1, NodeCount);

    public string Advice =>
        $"{Addresses}Only this machine can connect. Ctrl-C stops it and keeps the data.{(HasRabbitLogins ? '\n' : ' ')}{FirstSteps}";

    /// <summary>Whether RabbitMQ settings define the users, so that guest and unauthenticated clients are rejected.</summary>
    public bool HasRabbitLogins { get; init; }

    private string FirstSteps =>
        HasRabbitLogins
            ? $"All ports require authentication. Try: logctl -b {AddressOf(1)} --user USER queues list"
            : $"""
                Try in another terminal:
                  echo 'hello, world' | kcat -b {AddressOf(1)} -P -t greetings
                  kcat -b {AddressOf(1)} -C -t greetings -o beginning -e
                """;

    /// <summary>
    /// The user's <c>logcluster.http.listener</c> value. Node 1 uses this address, and the other nodes use consecutive ports.
    /// </summary>
    public string? HttpListener { get; init; }

    /// <summary>Returns one node's overrides for user-configured listeners, so that each node has its own ports.</summary>
    public string[] OverridesOf(int id) =>
        [.. Moved("logcluster.http.listener", HttpListener, id), .. GivenListeners.SelectMany(given => Moved(given.Key, given.Value, id))];

    /// <summary>
    /// The module listeners that the user has configured. Nodes use consecutive ports, as for <see cref="HttpListener"/>.
    /// </summary>
    public IReadOnlyList<(string Key, string? Value)> GivenListeners { get; init; } = [];

    /// <summary>The module listeners that the user has not configured, on their default ports.</summary>
    public IReadOnlyList<DevListener> Listeners { get; init; } = [];

    private string Addresses =>
        ConsoleAdvice + string.Concat(Listeners.Select(listener => listener.Advice(HasRabbitLogins ? "USER:PASSWORD" : "guest:guest")));

    /// <summary>Whether the console uses its default listener; false if the user has changed or disabled it.</summary>
    public bool HasUsualConsole { get; init; } = true;

    private string ConsoleAdvice =>
        HasUsualConsole
            ? "The console is at "
                + $"http://localhost:{Port + ConsolePortOffset}{(NodeCount > 1 ? ", and on the next ports for the other nodes" : "")}\n"
            : "";

    public string AddressOf(int id) => $"127.0.0.1:{Port + id - 1}";

    public string LogOf(int id) => Path.Combine(Directory, $"{id}.log");

    /// <summary>Returns the settings of one node, each as NAME=VALUE.</summary>
    public string[] SettingsOf(int id)
    {
        // The clock of a laptop jumps whenever it wakes up, and delays and TTLs should continue at once.
        const string trustedClock = "logcluster.clock.trusted=true";
        if (NodeCount == 1)
            return [$"listeners=PLAINTEXT://{AddressOf(id)}", $"log.dirs={Directory}", trustedClock, ConsoleOf(id), .. ListenersOf(id)];
        return
        [
            $"node.id={id}",
            $"log.dirs={DataOf(id)}",
            trustedClock,
            ConsoleOf(id),
            .. ListenersOf(id),
            $"listeners=PLAINTEXT://{AddressOf(id)},CONTROLLER://{ControllerOf(id)}",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.bootstrap.servers={string.Join(',', Ids.Select(ControllerOf))}",
            "controller.quorum.auto.join.enable=true",
        ];
    }

    /// <summary>
    /// Returns an error message if this layout's nodes would not serve all existing data in the directory; otherwise null.
    /// </summary>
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

    private IEnumerable<string> ListenersOf(int id) => Listeners.Select(listener => listener.SettingOf(id)).OfType<string>();

    private static string[] Moved(string key, string? listener, int id) =>
        listener?.LastIndexOf(':') is >= 0 and int colon && ushort.TryParse(listener.AsSpan(colon + 1), out var port) && port > 0
            ? [$"{key}={listener[..colon]}:{port + id - 1}"]
            : [];

    private string DataOf(int id) => Path.Combine(Directory, $"{id}");

    private string ControllerOf(int id) => $"127.0.0.1:{Port + ControllerPortOffset + id - 1}";
}
