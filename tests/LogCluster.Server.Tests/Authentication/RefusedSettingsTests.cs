using LogCluster.Broker;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;

namespace LogCluster.Server.Tests.Authentication;

public sealed class RefusedSettingsTests
{
    private const string Sasl = "listeners=SASL_PLAINTEXT://:1";
    private const string Plain = "sasl.enabled.mechanisms=PLAIN";
    private const string OAuth = "sasl.enabled.mechanisms=OAUTHBEARER";

    [Theory]
    [InlineData("specifies GSSAPI, which is not supported", Sasl)]
    [InlineData("PLAIN has no users", Sasl, Plain)]
    [InlineData("must have the form", Sasl, Plain, GuardedListener.Jaas + " user_a=\"hush;")]
    [InlineData("specifies com.example.Ldap", Sasl, Plain, "sasl.jaas.config=com.example.Ldap required password=hush;")]
    [InlineData(
        "is a.B, but LogCluster cannot run Java",
        Sasl,
        Plain,
        "listener.name.sasl_plaintext.plain.sasl.server.callback.handler.class=a.B"
    )]
    [InlineData("is a.B, but LogCluster cannot run Java", "principal.builder.class=a.B")]
    [InlineData("is SASL_SSL, but no listener", "security.inter.broker.protocol=SASL_SSL")]
    [InlineData("TLS requires a certificate", "listeners=SSL://:1")]
    [InlineData("Cannot read ssl.keystore.location", "listeners=SSL://:1", "ssl.keystore.location=/missing")]
    [InlineData("cannot be opened", "listeners=SSL://:1", "ssl.keystore.key=hush")]
    [InlineData("CONTROLLER has no entry", "listeners=SSL://:1,CONTROLLER://:2", "controller.listener.names=CONTROLLER")]
    [InlineData("requires SCRAM-SHA-256=[", "logcluster.initial.scram.users=SCRAM-SHA-256=[name=a,password=hush,iterations=1]")]
    [InlineData("Use listener.name.sasl_ssl.ssl", "listeners=SASL_SSL://:1", "listener.name.sasl.ssl.ssl.client.auth=required")]
    [InlineData("Use listener.name.ssl.ssl", "listeners=SSL://:1", "listener.name.SSL.ssl.client.auth=required")]
    [InlineData("two protocols", "listeners=A://:1", "listener.security.protocol.map=A:SSL,a:PLAINTEXT")]
    [InlineData("specifies com.example.Ldap", Sasl, OAuth, "sasl.jaas.config=com.example.Ldap required;")]
    [InlineData("has oauth.custom.claim.check", Sasl, OAuth, GuardedListener.Jaas + " oauth.custom.claim.check=hush;")]
    [InlineData("has unsecuredValidatorRequiredScope", Sasl, OAuth, GuardedListener.Jaas + " unsecuredValidatorRequiredScope=hush;")]
    [InlineData("has no suite for", "listeners=SSL://:1", "ssl.enabled.protocols=TLSv1.2", "ssl.cipher.suites=TLS_AES_256_GCM_SHA384")]
    public void A_setting_that_cannot_protect_stops_the_start_and_shows_no_secret(string sentence, params string[] lines)
    {
        var config = NodeConfig.Of(lines.Select(line => line.Split('=', 2)).Select(pair => (pair[0], pair[1])));
        var refusal = Assert.Throws<BrokerConfigurationException>(() => BrokerNode.Check(config, "/")).Message;
        Assert.Contains(sentence, refusal, StringComparison.Ordinal);
        Assert.DoesNotMatch("hush", refusal);
    }
}
