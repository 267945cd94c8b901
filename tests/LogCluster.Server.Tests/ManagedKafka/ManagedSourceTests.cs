using System.Net;
using LogCluster.Metadata.Configuration;
using static LogCluster.Server.Tests.ManagedKafka.KafkaService;

namespace LogCluster.Server.Tests.ManagedKafka;

/// <summary>A standby follows services that differ from Apache Kafka's defaults, as their documentation describes them.</summary>
[Trait("Category", "Slow")]
public sealed class ManagedSourceTests : IAsyncLifetime
{
    private BrokerProcess _standby = null!;

    public async Task InitializeAsync() => _standby = await BrokerProcess.StartAsync();

    public async Task DisposeAsync() => await _standby.DisposeAsync();

    [Fact]
    public async Task A_switchover_works_with_the_lowest_versions_and_raises_a_small_segment_size()
    {
        await using var source = await StartAsync(Kafka31 + " 2:4 3:10 9:2 10:0 16:0 23:3 29:1 32:1");
        source.EditConfigs = response =>
        {
            foreach (var setting in response.Results.SelectMany(result => result.Configs).Where(one => one.Name == "segment.bytes"))
                (setting.Value, setting.ConfigSource) = ("1000", (sbyte)ConfigSource.DynamicTopic);
        };

        await RunAsync($"standby start {source.Address} --execute", 0, "raises segment.bytes");
        await RunAsync("standby status --wait 1m", 0, "following");
        await RunAsync("standby switchover --producers-stopped --execute", 0, "Promoted 1 topic");
        await RunAsync("offsets lag billing", 0, " 60 +100 +40 ");
        await RunAsync("config describe topic/orders --output csv", 0, "segment.bytes,1048576");
        Assert.Empty(source.Rejected);
    }

    [Theory]
    [InlineData(Kafka28, "requires Fetch version 13 or later.*supports versions 4 to 12")]
    [InlineData(Kafka31 + " 23:-1", "requires OffsetForLeaderEpoch version 3.*lacks that request")]
    [InlineData(Kafka28 + " 18:2", "Apache Kafka 3.1")]
    public async Task A_missing_request_version_is_named(string versions, string pattern)
    {
        await using var source = await StartAsync(versions);
        await RunAsync($"standby start {source.Address}", 1, pattern);
    }

    /// <summary>Amazon MSK sets allow.everyone.if.no.acl.found by default.</summary>
    [Fact]
    public async Task No_topic_that_an_ACL_hides_is_omitted_silently()
    {
        await using var source = await StartAsync(
            Kafka31,
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true"
        );
        var start = $"standby start {source.Address}";
        await source.AdministerAsync("topics create payments bank.loans late");
        await source.AdministerAsync("acls add shop read topic/payments");
        await source.AdministerAsync("acls add shop read topic/bank.*");
        await RunAsync(start, 1, @"lacks READ on (payments, bank\.\*|bank\.\*, payments);");
        await RunAsync($"{start} --include *s", 1, @"bank\.\*s");
        await RunAsync($"{start} --include orders,payments", 1, "lacks READ on payments;");
        await RunAsync($"{start} --include ord*", 0, "orders");

        await source.AdministerAsync("acls add ANONYMOUS read,describe-configs topic/payments");
        await RunAsync($"{start} --exclude bank.* --lag 10s --execute", 0, "payments");
        await RunAsync("standby status --wait 1m", 0, "following");

        await source.AdministerAsync("acls add shop read topic/secret");
        await RunAsync("standby switchover --producers-stopped", 1, "secret.*lacks DESCRIBE");
        await Wait.ForAsync(
            () => Logctl(_standby.Bootstrap, "standby status").TryAsync(),
            status => status.ExitCode == 1 && status.Output.Contains("secret", StringComparison.Ordinal)
        );
        await RunAsync("standby switchover --producers-stopped --execute", 1, "secret.*lacks DESCRIBE");
    }

    /// <summary>Confluent Cloud selects the cluster and the identity pool by SASL extensions.</summary>
    [Fact]
    public async Task OAuth_sends_extensions_and_waits_once_for_a_slow_token()
    {
        await using var source = await StartAsync(Kafka31);
        using var files = new TestAuthority();
        var url = $"http://127.0.0.1:{Ports.Free()}/";
        using var provider = new HttpListener { Prefixes = { url } };
        provider.Start();

        await RunAsync(StartWith("extension_auth='x'"), 2, "extension_auth is not a valid SASL extension");
        var start = RunAsync(StartWith("extension_logicalCluster='lkc-1' extension_identityPoolId='pool-1'"), 0, "orders");
        var call = await provider.GetContextAsync().WaitAsync(Wait.DefaultTimeout);
        await RealTime.PassAsync(TimeSpan.FromSeconds(4));
        call.Response.Close("""{"access_token":"slow","expires_in":"3600"}"""u8.ToArray(), willBlock: true);
        await start;

        Assert.Equal(
            ["n,,\u0001auth=Bearer slow\u0001logicalCluster=lkc-1\u0001identityPoolId=pool-1\u0001\u0001"],
            source.SaslMessages.Distinct(StringComparer.Ordinal),
            StringComparer.Ordinal
        );

        string StartWith(string extensions) =>
            $"standby start {source.Address} --source-config "
            + files.Write(
                "source.properties",
                "security.protocol=SASL_PLAINTEXT",
                "sasl.mechanism=OAUTHBEARER",
                $"sasl.oauthbearer.token.endpoint.url={url}",
                "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
                    + $"clientId='standby' clientSecret='secret' {extensions};"
            );
    }

    private async Task RunAsync(string line, int exitCode, string pattern)
    {
        var result = await Logctl(_standby.Bootstrap, line).WithErrorsInOutput().TryAsync();
        Assert.True(result.ExitCode == exitCode, $"{line} exited with {result.ExitCode}: {result.Output}");
        Assert.Matches(pattern, result.Output);
    }
}
