using LogCluster.Interop.Drivers;
using LogCluster.Interop.Groups;
using LogCluster.Interop.Matrix;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Gateways;

/// <summary>A first test of each library, and of logctl, through HAProxy before three gateways.</summary>
public sealed class OneAddressTests(BalancedFixture fixture) : ClientMatrix(fixture), IClassFixture<BalancedFixture>
{
    private readonly string _address = fixture.Bootstrap;

    public static TheoryData<string> Clients => [.. InteropClient.All.Keys.Where(client => client != Java)];

    protected override int BytesMin => 100_000;

    [Theory]
    [MemberData(nameof(Clients))]
    public Task A_client_reads_what_it_wrote(string client) => ReadAsync(client, "lz4", client);

    [KafkaToolsFact]
    public Task Java_reads_what_it_wrote() => ReadAsync(Java, "lz4", Java);

    [Fact]
    public async Task A_group_of_three_libraries_reads_the_partitions_of_all_nodes()
    {
        await using var group = await CheckedGroup.StartAsync(_address, 3);
        await using var confluent = group.Confluent("confluent");
        await using var python = group.Script("python", "/usr/bin/python3", "python-member.py");
        await group.UntilReadAsync(python, "confluent", "python");
        await python.LeaveAsync();
        await using var platformatic = group.Script("platformatic", "node", "platformatic-member.mjs");
        await group.UntilReadAsync(platformatic, "platformatic");
        await group.CheckAsync();
    }

    [Fact]
    public async Task Clients_learn_one_address_and_logctl_sees_the_true_nodes()
    {
        using var admin = StockClient.Admin(_address);
        Assert.Equal([_address], admin.GetMetadata(Wait.DefaultTimeout).Brokers.Select(broker => $"{broker.Host}:{broker.Port}"));
        var health = await QuorumText.Logctl(_address, "health", "--wait", "2m", "--disk-full", "100").OutputAsync();
        Assert.Contains("3 brokers in service", health, StringComparison.Ordinal);
    }
}

/// <summary>Three nodes behind HAProxy, with a shorter text.</summary>
public sealed class BalancedFixture : MatrixFixture
{
    private protected override RealText Text => RealText.Short;

    private protected override async Task<IBrokers> StartAsync() =>
        await BrokerCluster.StartBehindBalancerAsync("offsets.topic.num.partitions=3");
}
