using LogCluster.Admin.Amqp;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>The queues and the clients of RabbitMQ's protocol.</summary>
internal static class AmqpApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/amqp", ListAsync).WithSummary("The queues, exchanges and connections of AMQP.");
        api.MapGet("/amqp/queue", DescribeAsync).WithSummary("A queue of AMQP with its consumers and bindings.");
    }

    private static Task<View<AmqpLists>> ListAsync(Session session) => session.ViewAsync("amqp", async admin =>
        {
            var amqp = new AmqpReader(admin.Cluster);
            return new AmqpLists(await amqp.QueuesAsync(), await amqp.ExchangesAsync(), await amqp.ConnectionsAsync());
        });

    private static Task<View<AmqpQueueDetails>> DescribeAsync(Session session, string vhost, string name) =>
        session.ViewAsync($"amqp queue {vhost},{name}", admin => new AmqpReader(admin.Cluster).DescribeAsync(vhost, name));
}

public sealed record AmqpLists(List<AmqpQueueRow> Queues, List<AmqpExchangeRow> Exchanges, List<AmqpConnectionRow> Connections);
