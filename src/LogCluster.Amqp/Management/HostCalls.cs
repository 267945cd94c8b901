using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Virtual hosts, which are the entries of a setting of the cluster. A change needs the right to alter that.</summary>
internal sealed class HostCalls(ApiCall call)
{
    private const string Key = "amqp.virtual.hosts";
    private const sbyte Set = 0;
    private const sbyte Append = 2;
    private const sbyte Subtract = 3;

    public static void Check(string host)
    {
        if (host.Length == 0 || host != host.Trim() || host.Contains(',', StringComparison.Ordinal))
            throw AmqpException.Precondition($"the name '{host}' of a vhost is empty, has a comma, or has spaces around it");
    }

    public async Task<ManagementResponse> ReadAsync(string? host)
    {
        var queues = call.Visible<AmqpQueue>(host);
        var leaders = await call.Survey.LeadersAsync(queues);
        var byHost = queues.ToLookup(queue => queue.VirtualHost, StringComparer.Ordinal);
        return host is null ? call.Many(call.Hosts(host), RowOf) : call.One(RowOf(host));

        JsonObject RowOf(string name) =>
            new QueueTotals([.. byHost[name].SelectMany(queue => leaders[queue.Id])]).AddCounts(
                new()
                {
                    ["name"] = name,
                    ["tracing"] = false,
                    ["default_queue_type"] = default(QueueArguments).Type,
                }
            );
    }

    public async Task<ManagementResponse> AddAsync(string host)
    {
        if (call.Body.Flag("tracing"))
            throw AmqpException.Precondition("tracing is not supported; read the topic of a queue instead");
        if (call.HasHost(host))
            return ManagementResponse.Done;
        call.RequireOnCluster($"vhost '{host}'", AclOperation.AlterConfigs);
        Check(host);
        await AlterAsync(host, adds: true);
        return ManagementResponse.Stored(isNew: true);
    }

    /// <summary>
    /// Also deletes all that it holds, with the caller's rights. It stays listed until it is empty, so a failed call can be repeated.
    /// </summary>
    public async Task<ManagementResponse> DeleteAsync(string host)
    {
        call.RequireOnCluster($"vhost '{host}'", AclOperation.AlterConfigs);
        await EmptyAsync(call.Existing(host));
        await AlterAsync(host, adds: false);
        var connections = await call.Survey.ConnectionsAsync(host);
        await call.UntilAsync(() => call.Survey.TryCloseAsync(connections, $"vhost '{host}' is deleted"));

        // Its clients may have declared their queues again.
        await EmptyAsync(host);
        var policies = call.Topology.Policies.Select(policy => policy.Record).Where(policy => policy.VirtualHost == host);
        foreach (
            var id in EntriesOf(host).OfType<AmqpExchange>().Select(exchange => exchange.Id).Concat(policies.Select(policy => policy.Id))
        )
            await call.ChangeAsync(new TopologyRemoval { Id = id });
        return ManagementResponse.Done;
    }

    private List<Destination> EntriesOf(string host) => call.Topology.Destinations.FindAll(entry => entry.VirtualHost == host);

    /// <summary>Exclusive queues end with their connections, and no client may delete a standard exchange.</summary>
    private Task EmptyAsync(string host) => call.AsClientAsync(host, async client =>
        {
            foreach (
                var entry in EntriesOf(host)
                    .Where(entry => entry is AmqpQueue queue ? queue.Record.Connection.IsZero : !Declarations.IsReserved(entry.Name))
            )
                await client.DeleteAsync(entry);
        });

    /// <summary>Completes when every node knows it.</summary>
    private async Task AlterAsync(string host, bool adds)
    {
        // The controller changes a list in one step, but knows nothing of a list in the files of the nodes.
        var hosts = call.Node.Config.AmqpVirtualHosts;
        var isFromFile = call.Node.Config.Effective(Key).Source == ConfigSource.StaticBroker;
        var cluster = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = ConfigResource.BrokerType,
            ResourceName = "",
            Configs =
            [
                new()
                {
                    Name = Key,
                    ConfigOperation =
                        isFromFile ? Set
                        : adds ? Append
                        : Subtract,
                    Value = isFromFile ? string.Join(',', adds ? hosts.Append(host) : hosts.Where(other => other != host)) : host,
                },
            ],
        };
        var result = (await call.Node.Controller.AlterConfigsAsync(new() { Resources = [cluster] })).Responses[0];
        if (result.ErrorCode != ErrorCode.None)
            throw AmqpException.Precondition($"{Key} cannot be changed: {result.ErrorMessage}");
        call.Rights.Audit($"{(adds ? "added" : "deleted")} vhost '{host}'");
        await call.UntilAsync(() => Task.FromResult(call.HasHost(host) == adds));
        var offset = call.Node.Image.NextOffset;
        await call.UntilAsync(() => call.Survey.AllHaveMetadataAsync(offset));
    }
}
