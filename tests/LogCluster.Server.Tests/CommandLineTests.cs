using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Storage.Disk;

namespace LogCluster.Server.Tests;

public sealed class CommandLineTests
{
    [Theory]
    [InlineData("", "serve")]
    [InlineData("serve", "serve")]
    [InlineData("config", "config")]
    [InlineData("recover-quorum server.properties --execute", "recover-quorum")]
    [InlineData("help", "help")]
    [InlineData("--help", "help")]
    [InlineData("serve -h", "help")]
    [InlineData("--version", "version")]
    [InlineData("version", "version")]
    public void Commands_are_parsed(string args, string command) => Assert.Equal(command, Parse(args).Command);

    [Fact]
    public void Options_take_their_value_either_way()
    {
        var parsed = Parse("config --config a.properties --set x=1 --set=y=2 --config=b.properties");
        Assert.Equal("b.properties", parsed.ConfigFile);
        Assert.Equal(["x=1", "y=2"], parsed.Assignments);
    }

    [Theory]
    [InlineData("server.properties")]
    [InlineData("serve server.properties")]
    [InlineData("server.properties --override num.partitions=2")]
    [InlineData("config --config server.properties")]
    [InlineData("format -t id -c server.properties")]
    public void The_configuration_file_is_named_as_in_Kafkas_scripts(string args) =>
        Assert.Equal("server.properties", Parse(args).ConfigFile);

    [Theory]
    [InlineData("start", "start")]
    [InlineData("--what", "--what")]
    [InlineData("serve config", "config")]
    [InlineData("--set", "--set")]
    [InlineData("--set num.partitions", "NAME=VALUE")]
    [InlineData("--set =3", "NAME=VALUE")]
    [InlineData("a.properties b.properties", "b.properties")]
    [InlineData("serve --config", "--config")]
    [InlineData("format", "--cluster-id")]
    [InlineData("format --cluster-id", "--cluster-id")]
    [InlineData("serve --add-scram x", "belongs to the command format")]
    [InlineData("serve --standalone", "--standalone")]
    [InlineData("serve --execute", "--execute")]
    [InlineData("--nodes 3", "belongs to the command dev")]
    [InlineData("dev --nodes 0", "from 1 to 9")]
    [InlineData("dev --nodes three", "from 1 to 9")]
    [InlineData("dev --port 65535", "--port")]
    [InlineData("dev --dir=", "--dir")]
    [InlineData("config log.dirs node.id", "node.id")]
    public void A_fault_is_reported_in_one_sentence(string args, string mentioned)
    {
        Assert.Null(CommandLine.TryParse(args.Split(' '), out var fault));
        Assert.Contains(mentioned, fault, StringComparison.Ordinal);
    }

    [Fact]
    public void Format_without_a_cluster_id_suggests_a_fresh_one()
    {
        CommandLine.TryParse(["format"], out var first);
        CommandLine.TryParse(["format"], out var second);
        Assert.True(Uuid.TryParse(first!.Split(' ')[^1], out _));
        Assert.NotEqual(first, second);
    }

    [Fact]
    public void Recover_quorum_without_a_configuration_asks_for_the_file()
    {
        var refusal = Assert.Throws<BrokerConfigurationException>(() =>
            QuorumRecovery.Run(NodeConfig.Defaults, PosixDisk.Instance, "/", wallClockMs: 0, isExecuted: false)
        );
        Assert.Contains("server.properties", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Format_accepts_the_options_of_Kafka()
    {
        var format = Parse("format --config a.properties --cluster-id c --initial-controllers=1@h:1:d --ignore-formatted").Format!;
        Assert.Equal(("c", "1@h:1:d", true), (format.ClusterId, format.InitialControllers, format.IgnoresFormatted));
        Assert.True(Parse("format --cluster-id c --standalone").Format!.IsStandalone);
        Assert.True(Parse("format --cluster-id c --no-initial-controllers").Format!.HasNoInitialControllers);
        format = Parse("format -t c --release-version 4.3 --feature a=1 -f b=0").Format!;
        Assert.Equal(("4.3", "a=1 b=0"), (format.ReleaseVersion, string.Join(' ', format.Features)));
        Assert.Null(Parse("serve").Format);
    }

    private static CommandLine Parse(string args)
    {
        var parsed = CommandLine.TryParse(args.Split(' ', StringSplitOptions.RemoveEmptyEntries), out var fault);
        Assert.Null(fault);
        return parsed!;
    }
}
