using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>The client operations on one resource of <see cref="RestoreModelTests"/>.</summary>
/// <param name="Name">The name of the resource, and of its group or virtual host.</param>
/// <param name="Size">Its number of records or messages.</param>
internal sealed record ModelClient(TestCluster Cluster, TestConnection Kafka, string Name, int Size)
{
    public IEnumerable<string> Values => Enumerable.Range(0, Size).Select(index => $"{Name}-{index}");

    public Task<AmqpChannel> OpenAmqpAsync() => Cluster.OpenAmqpAsync(1, new(VirtualHost: Name));

    public async Task<Amqp10Client> OpenJmsAsync() =>
        await new Amqp10Client(await Cluster.OpenChannelAsync(1, AmqpClient.Port), Cluster.ClientTime).OpenAsync(
            new(VirtualHost: Name),
            "app"
        );

    /// <summary>Calls the management API. In the path, * stands for the name. In the body, single quotes stand for double ones.</summary>
    public async Task<string> ManageAsync(string method, string path, string json = "{}")
    {
        var request = new ManagementRequest(Caller.Anonymous("127.0.0.1"), method, path.Replace("*", Name, StringComparison.Ordinal))
        {
            ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(json.Replace('\'', '"'))),
        };
        var response = ManagementResponse.Missing;
        await Cluster.Machine(1).Run(async () => response = await Cluster.Node(1).ManageAmqpAsync(request));
        var text = Encoding.UTF8.GetString(response.Body.Span);
        Assert.True(method == "GET" || response.Status < 300, $"{path}: {text}");
        return text;
    }

    public async Task ConfigureGroupAsync(string key, string? value)
    {
        var group = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = ConfigResource.GroupType,
            ResourceName = Name,
            Configs =
            [
                new()
                {
                    Name = key,
                    Value = value,
                    ConfigOperation = (sbyte)(value is null ? 1 : 0),
                },
            ],
        };
        var response = await Kafka.CallAsync(new IncrementalAlterConfigsRequest { Resources = [group] }, version: 1);
        Assert.Equal(ErrorCode.None, response.Responses[0].ErrorCode);
    }

    public async Task<IEnumerable<string>> DescribeSettingsAsync(sbyte type)
    {
        var request = new DescribeConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = type,
                    ResourceName = Name,
                    ConfigurationKeys = null,
                },
            ],
        };
        return from setting in (await Kafka.CallAsync(request, version: 4)).Results[0].Configs
            where !setting.Name.StartsWith("restore.", StringComparison.Ordinal)
            select $"{setting.Name}={setting.Value}";
    }
}
