using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;

namespace LogCluster.Server.Tests.Authentication;

public sealed class JaasFileTests : IDisposable
{
    private const string Plain = "org.apache.kafka.common.security.plain.PlainLoginModule required";

    private const string Sections = $$"""
        // KafkaServer { a.Comment required; };
        KafkaServer {
            org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="first" user_stray="x";
            {{Plain}}
                username="second" /* user_gone="x" */
                user_alice="a}; //b";
        };
        outside.KafkaServer { {{Plain}} user_bob=b; };
        Client { org.apache.zookeeper.server.auth.DigestLoginModule required password="${zookeeper}"; };
        KafkaClient { {{Plain}} username=alice password="a}; //b"; };
        """;

    private readonly TestAuthority _files = new();

    public void Dispose() => _files.Dispose();

    private SecuritySettings Settings(string text, string listener, params string[] more) =>
        GuardedListener.Settings([$"logcluster.sasl.jaas.file={_files.Write("jaas.conf", text)}", .. more]).OfListener(listener);

    [Theory]
    [InlineData("INSIDE", "alice")]
    [InlineData("OUTSIDE", "bob")]
    [InlineData("OUTSIDE", "carol", $"listener.name.outside.plain.sasl.jaas.config={Plain} user_carol=c;")]
    public void The_key_comes_before_the_section_of_the_listener_and_that_before_the_one_for_all(
        string listener,
        string user,
        params string[] more
    )
    {
        var server = new PlainServer(Settings(Sections, listener, more).OfMechanism("PLAIN"));
        Assert.Equal([user], "alice bob carol stray gone".Split(' ').Where(server.Knows), StringComparer.Ordinal);
    }

    [Fact]
    public void A_node_logs_in_with_the_first_account_of_its_section() =>
        Assert.Equal(("node", "first"), new SaslLogin(Settings(Sections, "INSIDE", "by=SCRAM-SHA-256"), "by", TimeProvider.System).Account);

    [Theory]
    [InlineData($"KafkaServer {{ {Plain} user_a=hush }};", "must have the form")]
    [InlineData($"KafkaServer {{ {Plain} hush; }};", "must have the form")]
    [InlineData($"KafkaServer {{ {Plain} user_a=\"${{hush}}\"; }};", "a Java system property")]
    [InlineData("KafkaServer { com.example.Ldap required password=hush; };", "specifies com.example.Ldap")]
    [InlineData("", "PLAIN has no users")]
    public void A_bad_file_gets_a_sentence_without_its_secrets(string text, string sentence)
    {
        var fault = Assert.Throws<InvalidDataException>(() => new PlainServer(Settings(text, "INSIDE"))).Message;
        Assert.Contains(sentence, fault, StringComparison.Ordinal);
        Assert.DoesNotContain("hush", fault, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task Node_and_logctl_find_the_file_where_the_scripts_of_Kafka_do()
    {
        var variable = $"KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config={_files.Write("jaas.conf", Sections)} -Da=b";
        var address = $"127.0.0.1:{Ports.Free()}";
        await using var node = BrokerProcess.CreateThrough(
            ["env", variable],
            $"listeners=SASL_PLAINTEXT://{address}",
            "sasl.enabled.mechanisms=PLAIN"
        );
        await node.Launch();
        var client = _files.Write("client", "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN");
        await new Tool("env", variable, Executables.Logctl, "topics", "create", "t", "-b", address, "--command-config", client).RunAsync();
        await Wait.UntilAsync(() => node.Lines.Any(line => line.Contains("User:alice at 127.0.0.1 created", StringComparison.Ordinal)));
    }
}
