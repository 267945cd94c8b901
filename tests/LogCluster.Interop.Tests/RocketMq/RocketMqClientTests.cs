using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;

namespace LogCluster.Interop.RocketMq;

/// <summary>Stock RocketMQ clients, with and without access keys.</summary>
public sealed class RocketMqClientTests
{
    private const int Success = 0;
    private const int NoPermission = 16;

    private static readonly string Examples = Path.Combine(Repository.Root, "docs/examples/rocketmq");

    [RocketMqFact]
    public async Task The_Java_example_runs_with_an_access_key_and_Kafka_clients_read_its_message()
    {
        await using var node = await RocketMqNode.StartSecuredAsync();
        var key = await CreateUserAsync(node);
        Assert.Equal("tea\n", await new Tool("java", [.. node.JavaArguments($"{Examples}/Hello.java"), .. key]).OutputAsync());
        Assert.Matches("order-17.*tea", await node.Logctl("consume orders -o jsonl").OutputAsync());
        Assert.Matches(@"billing +\w+ +rocketmq", await node.Logctl("groups list --type rocketmq").OutputAsync());
    }

    [RocketMqFact("rocketmq-spring-boot")]
    public async Task The_Spring_example_runs()
    {
        await using var node = await RocketMqNode.StartAsync();
        Assert.Contains("tea", (await new Tool("java", node.JavaArguments($"{Examples}/Listen.java")).OutputAsync()).Split('\n'));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Ali_ons_filters_delays_and_retries(bool isSigned)
    {
        await using var node = await (isSigned ? RocketMqNode.StartSecuredAsync() : RocketMqNode.StartAsync());
        var key = isSigned ? await CreateUserAsync(node) : [];
        await node.Logctl("topics create tour --partitions 2").RunAsync();
        // On a busy machine, the coordinator may need longer to start than the client's fixed timeout.
        await node.Logctl("offsets commit by-tag --offset tour:0=0 --execute").RunAsync();
        var tour = new Tool("node", [$"{Repository.Clients}/ali-ons-tour.cjs", node.NameServer, .. key]);
        Assert.Equal("delayed large plain retried\nfiltered\n", await tour.OutputAsync());
    }

    [Fact]
    public async Task Revoking_a_key_or_deleting_its_user_closes_its_connections_and_no_output_has_the_secret()
    {
        await using var node = await RocketMqNode.StartSecuredAsync();
        var (first, second) = (await CreateUserAsync(node), await CreateKeyAsync(node));
        using var revoked = await ConnectAsync(node, first, Success);
        using var kept = await ConnectAsync(node, second, Success);
        using var guessed = await ConnectAsync(node, [first[0], second[1]], NoPermission);
        var dump = await node.Logctl($"log dump {node.Process.DataDirectory}/__cluster_metadata-0 --decode -o jsonl").OutputAsync();
        foreach (var text in new[] { dump, await node.Logctl("users keys list").OutputAsync(), string.Concat(node.Process.Lines) })
        {
            Assert.Contains(first[0], text, StringComparison.Ordinal);
            Assert.DoesNotContain(first[1], text, StringComparison.Ordinal);
        }

        await node.Logctl($"users keys revoke {first[0]} --execute").RunAsync();
        await WaitUntilClosedAsync(revoked);
        using var rejected = await ConnectAsync(node, first, NoPermission);
        await node.Logctl("users password shop --generate").RunAsync();
        Assert.Equal(Success, await ListMembersAsync(kept, second));

        await node.Logctl("users delete shop --execute").RunAsync();
        await WaitUntilClosedAsync(kept);
    }

    private static async Task<string[]> CreateUserAsync(RocketMqNode node)
    {
        await node.Logctl("users create shop --generate").RunAsync();
        await node.Logctl("acls add shop all topic/*").RunAsync();
        await node.Logctl("acls add shop read group/*").RunAsync();
        return await CreateKeyAsync(node);
    }

    /// <summary>Returns the id and the secret of a new access key.</summary>
    private static async Task<string[]> CreateKeyAsync(RocketMqNode node) =>
        (await node.Logctl("users keys create shop -o csv").OutputAsync()).Trim().Split(',')[^2..];

    private static async Task WaitUntilClosedAsync(TcpClient client) =>
        Assert.Equal(0, await client.GetStream().ReadAsync(new byte[1]).AsTask().WaitAsync(Wait.DefaultTimeout));

    private static async Task<TcpClient> ConnectAsync(RocketMqNode node, string[] key, int expectedCode)
    {
        var client = new TcpClient();
        await client.ConnectAsync(IPEndPoint.Parse(node.NameServer));
        Assert.Equal(expectedCode, await ListMembersAsync(client, key));
        return client;
    }

    /// <summary>
    /// Lists the members of an empty group, which must succeed for ali-ons, and returns the response code. A client library would hide a
    /// closed connection.
    /// </summary>
    private static async Task<int> ListMembersAsync(TcpClient client, string[] key)
    {
        var signed = Encoding.UTF8.GetBytes($"{key[0]}empty");
        var hmac = CryptographicOperations.HmacData(HashAlgorithmName.SHA1, Encoding.UTF8.GetBytes(key[1]), signed);
        var fields = new JsonObject
        {
            ["AccessKey"] = key[0],
            ["consumerGroup"] = "empty",
            ["Signature"] = Convert.ToBase64String(hmac),
        };
        var header = Encoding.UTF8.GetBytes($$"""{"code":38,"opaque":1,"flag":0,"extFields":{{fields.ToJsonString()}}}""");
        var (stream, lengths) = (client.GetStream(), new byte[8]);
        BinaryPrimitives.WriteInt32BigEndian(lengths, 4 + header.Length);
        BinaryPrimitives.WriteInt32BigEndian(lengths.AsSpan(4), header.Length);
        await stream.WriteAsync(lengths.Concat(header).ToArray());
        await stream.ReadExactlyAsync(lengths);
        var response = new byte[BinaryPrimitives.ReadInt32BigEndian(lengths) - 4];
        await stream.ReadExactlyAsync(response);
        return (int)JsonNode.Parse(response.AsSpan(0, BinaryPrimitives.ReadInt32BigEndian(lengths.AsSpan(4))))!["code"]!;
    }
}
