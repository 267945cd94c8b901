using System.Threading.Channels;

namespace LogCluster.Interop.Behaviour;

/// <summary>
/// The admin clients of the scripting languages, call by call. Each script prints its calls and checks the responses. The client gets the
/// address of one node only, and keeps running while every node restarts between two of its calls.
/// </summary>
public abstract class AdminClients(BrokersFixture fixture)
{
    /// <param name="first">The number of the node whose address the client gets.</param>
    [Theory]
    [InlineData("node", "kafkajs-admin.cjs", 21, 0)]
    [InlineData("node", "platformatic-admin.mjs", 18, 1)]
    [InlineData("/usr/bin/python3", "python-admin.py", 12, 2)]
    public async Task Every_call_succeeds(string interpreter, string script, int calls, int first)
    {
        var nodes = fixture.Nodes;
        var told = Channel.CreateUnbounded<string>(new() { SingleReader = true });
        await new Tool(
            interpreter,
            Path.Combine(Repository.Clients, script),
            nodes[first % nodes.Count].Bootstrap,
            $"{nodes.Count}"
        ).RunAsync(input => RunCallsAsync(input, told.Reader, calls), output => ReadAsync(output, told.Writer));
    }

    private static async Task ReadAsync(Stream output, ChannelWriter<string> told)
    {
        using var reader = new StreamReader(output);
        while (await reader.ReadLineAsync() is { } line)
            await told.WriteAsync(line);
        told.Complete();
    }

    /// <summary>Runs the calls of the script one after the other, and restarts the nodes in turn between them.</summary>
    private async Task RunCallsAsync(Stream input, ChannelReader<string> told, int calls)
    {
        var restarts = fixture
            .Nodes.Select((node, i) => KeyValuePair.Create(calls * (i + 1) / (fixture.Nodes.Count + 1), node))
            .ToDictionary();
        var done = 0;
        await foreach (var line in told.ReadAllAsync())
        {
            Assert.StartsWith("ok ", line, StringComparison.Ordinal);
            if (restarts.TryGetValue(++done, out var node))
            {
                await node.RestartAsync(killed: false);
                await BrokerCluster.InSyncAsync(node);
            }

            input.WriteByte((byte)'\n');
            await input.FlushAsync();
        }

        Assert.Equal(calls, done);
    }
}

/// <summary>Runs on one node.</summary>
public sealed class AdminClientsTests(BrokerFixture fixture) : AdminClients(fixture), IClassFixture<BrokerFixture>;

/// <summary>Runs on three nodes.</summary>
public sealed class ClusterAdminClientsTests(ClusterFixture fixture) : AdminClients(fixture), IClassFixture<ClusterFixture>;
