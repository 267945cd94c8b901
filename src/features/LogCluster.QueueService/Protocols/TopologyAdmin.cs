using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// Declares, inspects and deletes queues, exchanges and bindings for a connection, with its user's permissions and quota. Used on the
/// connection's strand; a rejected operation throws <see cref="AmqpException"/>.
/// </summary>
public sealed class TopologyAdmin(QueueConnection connection)
{
    private ClientSession Session => connection.Session;

    public async Task<QueueDescription> DeclareAsync(QueueRequest request)
    {
        await Session.WaitForTurnAsync();
        var isNew = !request.Passive && Session.Topology.FindQueue(Session.VirtualHost, request.Name) is null;
        var (name, counts) = await new QueueOperations(Session).DeclareAsync(request);

        // A direct reply-to address has no queue.
        var queue = Session.Topology.FindQueue(Session.VirtualHost, name) ?? new(new() { Node = Session.Node.Self.Value });
        var partition = Session.Node.Image.FindTopic(queue.Record.TopicId)?.Partitions.GetValueOrDefault(0);
        var leader = ClientLogin.NameOf(partition?.Leader ?? new(queue.Record.Node));
        return new(
            new(
                name,
                request.Passive ? queue.Record.IsDurable : request.Durable,
                !queue.Record.Connection.IsZero,
                queue.Record.IsAutoDelete,
                queue.Arguments
            ),
            Session.VirtualHost,
            new QueueArguments(queue.Arguments).Type,
            isNew,
            counts,
            leader,
            partition is null ? [leader] : [.. partition.Replicas.Select(ClientLogin.NameOf)]
        );
    }

    public async Task DeclareAsync(ExchangeRequest request) => await (await ExchangesAsync()).DeclareAsync(request);

    /// <inheritdoc cref="ExchangeOperations.BindAsync"/>
    public async Task BindAsync(BindingRequest request) => await (await ExchangesAsync()).BindAsync(request);

    public async Task DeleteExchangeAsync(string name) => await (await ExchangesAsync()).DeleteAsync(name, ifUnused: false);

    /// <inheritdoc cref="QueueOperations.DeleteAsync"/>
    public async Task<long> DeleteQueueAsync(string name) => await (await QueuesAsync()).DeleteAsync(name, ifUnused: false, ifEmpty: false);

    /// <inheritdoc cref="QueueOperations.PurgeAsync"/>
    public async Task<long> PurgeAsync(string name) => await (await QueuesAsync()).PurgeAsync(name);

    /// <summary>
    /// Returns the bindings with the same source, destination and routing key, regardless of arguments. Requires the permissions to bind.
    /// </summary>
    public async Task<List<BindingRequest>> FindBindingsAsync(BindingRequest like)
    {
        await Session.WaitForTurnAsync();
        var source = Session.FindExchange(like.Source, AclOperation.Read);
        Destination? target = like.IsToQueue
            ? Session.FindQueue(like.Target, AclOperation.Write)
            : Session.FindExchange(like.Target, AclOperation.Write);
        return
        [
            .. from binding in target is null ? [] : Session.Topology.BindingsTo(target)
            where binding.Source.Id == source?.Id && binding.Record.Key == like.Key
            select like with
            {
                Arguments = new(binding.Record.Arguments),
            },
        ];
    }

    private async Task<ExchangeOperations> ExchangesAsync()
    {
        await Session.WaitForTurnAsync();
        return new(Session);
    }

    private async Task<QueueOperations> QueuesAsync()
    {
        await Session.WaitForTurnAsync();
        return new(Session);
    }
}

/// <summary>The result of declaring a queue, whether new or existing.</summary>
/// <param name="Type">classic or quorum.</param>
/// <param name="Leader">The name of the node that leads its first partition.</param>
public sealed record QueueDescription(
    QueueRequest Declaration,
    string VirtualHost,
    string Type,
    bool IsNew,
    QueueCounts Counts,
    string Leader,
    IReadOnlyList<string> Replicas
);
