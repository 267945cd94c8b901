namespace LogCluster.Server.Tests.Authentication;

public sealed class SecuredStandbyTests(SecuredNode source) : IClassFixture<SecuredNode>
{
    private const string NewPassword = "rotated-secret";

    [Fact]
    [Trait("Category", "Slow")]
    public async Task A_load_balancer_without_a_live_source_does_not_prevent_a_fencing_failover()
    {
        var (address, trust) = ($"127.0.0.1:{Ports.Free()}", source.Authority.Trust);
        await using var primary = BrokerProcess.Create([
            $"listeners=SSL://{address}",
            source.Authority.Store("primary", source.Authority.Issue("CN=127.0.0.1")),
            trust,
        ]);
        await primary.Launch();
        await using var standby = await BrokerProcess.StartAsync();
        var properties = source.Authority.Write("balanced.properties", "security.protocol=SSL", trust);
        await RunAsync("start", address, "--source-config", properties, "--without-users", "--execute");
        await RunAsync("status", "--wait", "1m");

        await primary.KillAsync();
        using var balancer = await Balancer.ForwardAsync((address, $"127.0.0.1:{Ports.Free()}"));
        Assert.Contains("The failover fences the source", await RunAsync("failover"), StringComparison.Ordinal);

        Task<string> RunAsync(params string[] words) =>
            new Tool(Executables.Logctl, ["standby", .. words, "-b", standby.Bootstrap]).WithErrorsInOutput().OutputAsync();
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task A_standby_follows_over_TLS_and_SASL_with_credentials_that_are_rotated_and_never_shown()
    {
        await using var standby = await BrokerProcess.StartAsync();
        string[] carol = [.. source.Login("SCRAM-SHA-512")[..^1], SecuredNode.ScramLogin("carol")];
        string[] rotated = [.. carol.Select(line => line.Replace(SecuredNode.Password, NewPassword, StringComparison.Ordinal))];
        var printed = "";
        await AtSource("topics", "create", "orders").RunAsync();
        await AtSource("produce", "orders").RunAsync(input => input.WriteAsync("first"u8.ToArray()).AsTask());

        await StartAsync(source.Sasl, rotated, exitCode: 1, "check the address and --source-config");
        await StartAsync(source.Sasl, carol, exitCode: 1, "lacks ALTER on the cluster");
        await AtSource("acls", "add", "carol", "alter", "cluster").RunAsync();
        await StartAsync(source.Sasl, carol, exitCode: 1, "lacks READ on orders");
        await RunAsync(1, "is not a standby", "standby", "status");
        await AtSource("acls", "add", "carol", "read", "topic/*").RunAsync();
        await StartAsync(source.Sasl, carol, exitCode: 0, "Following");
        await RunAsync(0, "following", "standby", "status", "--wait", "1m");

        await AtSource("users", "password", "carol", "--new-password-file", source.Authority.Write("password", NewPassword)).RunAsync();
        await StartAsync(source.Sasl, rotated, exitCode: 0, "Following");
        await standby.KillAsync();
        await standby.Launch();
        await RunAsync(0, "following", "standby", "status", "--wait", "1m");
        await RunAsync(1, "requires --source-config", "standby", "start", source.Ssl);
        await RunAsync(0, "", "config", "describe", "broker", "--all");
        await RunAsync(0, "the sync point is", "health", "--disk-full", "100");

        // A CA bundle exceeds both a protocol string and the setting that stores the properties.
        var roots = Enumerable.Range(0, 400).Select(number => source.Authority.Issue($"CN=other {number}", isAuthority: true));
        var bundle = source.Authority.Write(
            "bundle.crt",
            [.. roots.Append(source.Authority.Root).Select(root => root.ExportCertificatePem())]
        );
        string[] mutual = ["security.protocol=SSL", $"ssl.truststore.location={bundle}", source.AliceStore];
        await StartAsync(source.Ssl, mutual, exitCode: 0, "trusts only root");
        await RunAsync(0, "following", "standby", "status", "--wait", "1m");
        await RunAsync(0, "Promoted 1 topic", "standby", "switchover", "--execute");
        await RunAsync(0, "first", "consume", "orders", "--from", "earliest", "--count", "1");
        Assert.DoesNotMatch($"{SecuredNode.Password}|{NewPassword}|[A-Za-z0-9+/]{{200}}", string.Join('\n', [printed, .. standby.Lines]));

        Tool AtSource(params string[] words) => source.Logctl(source.Sasl, source.Login("PLAIN"), words);

        Task StartAsync(string address, string[] properties, int exitCode, string expected) =>
            RunAsync(
                exitCode,
                expected,
                "standby",
                "start",
                address,
                "--source-config",
                source.Authority.Write("source.properties", properties),
                "--without-users",
                "--execute"
            );

        async Task RunAsync(int exitCode, string expected, params string[] words)
        {
            var result = await new Tool(Executables.Logctl, [.. words, "-b", standby.Bootstrap]).WithErrorsInOutput().TryAsync();
            Assert.True(result.ExitCode == exitCode && result.Output.Contains(expected, StringComparison.Ordinal), result.Output);
            printed += result.Output;
        }
    }
}
