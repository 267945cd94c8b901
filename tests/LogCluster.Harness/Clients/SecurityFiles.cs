namespace LogCluster.Harness.Clients;

/// <summary>The files of <c>logctl security init</c>, and an ordinary user for the applications of a test.</summary>
public sealed class SecurityFiles(string directory)
{
    public const string User = "application";
    public const string Password = "only-for-tests";

    /// <summary>How far the other ports of a node are from <c>--port</c>, for <see cref="Ports.Free"/>.</summary>
    public static IEnumerable<int> PortOffsets => [1, 2, 372];

    public string AdminProperties => Path.Combine(directory, "admin.properties");

    public Dictionary<string, string> UserLogin => StockClient.ScramLogin(Path.Combine(directory, "ca.pem"), User, Password);

    public string[] JavaUserLogin =>
        [
            "security.protocol=SASL_SSL",
            "ssl.truststore.type=PEM",
            $"ssl.truststore.location={Path.Combine(directory, "ca.pem")}",
            "sasl.mechanism=SCRAM-SHA-512",
            $"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username={User} password=\"{Password}\";",
        ];

    public static async Task<SecurityFiles> CreateAsync(string directory, params string[] options)
    {
        await new Tool(Executables.Logctl, ["security", "init", directory, .. options]).RunAsync();
        return new SecurityFiles(directory);
    }

    /// <summary>The settings of a node whose keys begin with one of the prefixes.</summary>
    public string[] SettingsOf(int node, params string[] prefixes) =>
        [.. File.ReadLines(Path.Combine(directory, $"node-{node}/server.properties")).Where(line => prefixes.Any(line.StartsWith))];

    /// <summary>Runs logctl with the certificate of the first node, as a super user.</summary>
    /// <param name="brokers">Their listener for other brokers.</param>
    public async Task<string> LogctlAsync(string brokers, params string[] args)
    {
        var file = Path.Combine(directory, "as-node.properties");
        await File.WriteAllLinesAsync(file, ["security.protocol=SSL", .. SettingsOf(1, "ssl.")]);
        return await new Tool(Executables.Logctl, ["--bootstrap", brokers, "--command-config", file, .. args]).OutputAsync();
    }

    /// <summary>Creates <see cref="User"/>. Where the cluster has an authorizer, it may then do everything with these resources.</summary>
    public async Task ApplyUserAsync(string brokers, params string[] resources)
    {
        var (users, password) = (Path.Combine(directory, "users.json"), Path.Combine(directory, "password"));
        var acls = string.Join(',', resources.Select(resource => $$"""{"resource": "{{resource}}", "operations": ["all"]}"""));
        await File.WriteAllTextAsync(password, Password);
        await File.WriteAllTextAsync(users, $$"""[{"name": "{{User}}", "passwordFile": "{{password}}", "acls": [{{acls}}]}]""");
        await LogctlAsync(brokers, "users", "apply", users, "--wait", "1m");
    }
}
