using System.Net;
using System.Net.Http.Headers;
using System.Runtime.Versioning;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>The data that a node with passwords and otherwise default settings hides from local users and anonymous callers.</summary>
[Trait("Category", "Slow")]
public sealed class ClosedNodeTests
{
    private const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    [Fact]
    [UnsupportedOSPlatform("windows")]
    public async Task New_files_are_closed_to_others_and_an_open_data_directory_is_closed_at_the_next_start()
    {
        await using var node = await BrokerProcess.StartAsync();
        await new Tool(Executables.Logctl, "topics", "create", "payroll", "-b", node.Bootstrap).RunAsync();
        await Wait.UntilAsync(() => Directory.Exists(Path.Combine(node.DataDirectory, "payroll-0")));
        await node.KillAsync();
        var directory = new DirectoryInfo(node.DataDirectory);
        Assert.DoesNotContain(directory.EnumerateFileSystemInfos("*", SearchOption.AllDirectories), entry =>
            (entry.UnixFileMode & Others) != UnixFileMode.None
        );

        directory.UnixFileMode |= Others;
        await node.StartAgainAsync();
        Assert.Equal(UnixFileMode.None, File.GetUnixFileMode(node.DataDirectory) & Others);
    }

    [Fact]
    public async Task Without_an_authorizer_only_users_read_the_log()
    {
        var port = Ports.Free();
        await using var node = await StartAsync(Ports.Free(), $"logcluster.http.listener=127.0.0.1:{port}");
        using var http = new HttpClient { BaseAddress = new($"http://127.0.0.1:{port}") };
        Assert.Equal([HttpStatusCode.Forbidden, HttpStatusCode.OK], [await StatusOfAsync("/log"), await StatusOfAsync("/health/live")]);
        http.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Basic", Convert.ToBase64String("alice:secret"u8));
        Assert.Equal(HttpStatusCode.OK, await StatusOfAsync("/log"));

        async Task<HttpStatusCode> StatusOfAsync(string page)
        {
            using var response = await http.GetAsync(new Uri(page, UriKind.Relative));
            return response.StatusCode;
        }
    }

    [Fact]
    public async Task Without_an_authorizer_only_users_see_topic_names_in_the_metrics()
    {
        var port = Ports.Free();
        await using var node = await StartAsync(Ports.Free(), $"logcluster.http.listener=127.0.0.1:{port}");
        await new Tool(Executables.Logctl, ["topics", "create", "payroll", .. await LoginAsync(node)]).RunAsync();
        var page = new Uri($"http://127.0.0.1:{port}/metrics");
        using var user = new HttpClient();
        user.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Basic", Convert.ToBase64String("alice:secret"u8));
        await Wait.UntilAsync(async () => (await user.GetStringAsync(page)).Contains("topic=\"payroll\"", StringComparison.Ordinal));

        using var anonymous = new HttpClient();
        var metrics = await anonymous.GetStringAsync(page);
        Assert.Contains("logcluster_partitions_offline 0", metrics, StringComparison.Ordinal);
        Assert.DoesNotContain("payroll", metrics, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_SCRAM_challenge_of_an_unknown_user_resembles_a_real_one_and_survives_the_first_group_and_a_restart()
    {
        var port = Ports.Free();
        await using var node = await StartAsync(port);
        var (salt, iterations) = await ChallengeAsync(port, "mallory");
        Assert.Matches("^[0-9a-z]{12}$", salt);
        Assert.Equal("8192", iterations);
        Assert.NotEqual(salt, (await ChallengeAsync(port, "eve")).Salt);

        await new Tool(Executables.Logctl, ["groups", "describe", "new", .. await LoginAsync(node)]).TryAsync();
        await Wait.UntilAsync(() => Directory.Exists(Path.Combine(node.DataDirectory, "__consumer_offsets-0")));
        await node.KillAsync();
        await node.StartAgainAsync();
        Assert.Equal((salt, iterations), await ChallengeAsync(port, "mallory"));
    }

    /// <summary>Returns the arguments with which logctl connects as alice.</summary>
    private static async Task<string[]> LoginAsync(BrokerProcess node)
    {
        var file = Path.Combine(node.DataDirectory, "pw");
        await File.WriteAllTextAsync(file, "secret");
        return ["-b", node.Bootstrap, "--user", "alice", "--sasl-mechanism", "SCRAM-SHA-256", "--password-file", file];
    }

    /// <summary>Starts a node whose only user has a salt in the form that Kafka's tools write.</summary>
    private static Task<BrokerProcess> StartAsync(int port, params string[] settings) =>
        BrokerProcess.StartAsync([
            $"listeners=SASL_PLAINTEXT://127.0.0.1:{port}",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "logcluster.initial.scram.users=SCRAM-SHA-256="
                + $"[name=alice,password=secret,iterations=8192,salt={Convert.ToBase64String("0123456789az"u8)}]",
            .. settings,
        ]);

    private static async Task<(string Salt, string Iterations)> ChallengeAsync(int port, string user)
    {
        using var client = await SecuredNodeTests.ConnectAsync($"127.0.0.1:{port}");
        using var handshake = await client.SendAsync(
            new SaslHandshakeRequest { Mechanism = ScramMechanism.Sha256.Name },
            1,
            Wait.DefaultTimeout
        );
        var first = new SaslAuthenticateRequest { AuthBytes = Encoding.UTF8.GetBytes($"n,,n={user},r=nonce") };
        using var response = await client.SendAsync(first, 2, Wait.DefaultTimeout);
        var fields = Encoding.UTF8.GetString(response.Body.AuthBytes.Span).Split(',');
        return (Encoding.Latin1.GetString(Convert.FromBase64String(fields[1]["s=".Length..])), fields[2]["i=".Length..]);
    }
}
