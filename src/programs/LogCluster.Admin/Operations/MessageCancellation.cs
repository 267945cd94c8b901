using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>Cancels an exchange's delayed, recurring or prepared messages by message id, unless they become due first.</summary>
public sealed class MessageCancellation(AdminClient admin)
{
    /// <summary>The maximum number of messages that a plan lists per partition. Unlisted messages with the id are also cancelled.</summary>
    internal const int ListedMax = 100;

    public async Task<CancellationPlan> PlanAsync(string exchangeName, string id)
    {
        var client = new ExchangeClient(admin);
        var exchange = await client.RequireAsync(exchangeName);
        // An empty id would select all messages.
        var reports = id.Length == 0 ? [] : await client.ReportAsync(exchange, ListedMax, id);
        return PendingMessage.Of(reports) is [_, ..] messages
            ? new(exchange, id, messages, [new PlanWarning.MessagesCancelled(id)])
            : throw new AdminException(
                $"Exchange {exchangeName} has no pending message with the id '{id}'. A message that is already due cannot be cancelled."
            );
    }

    /// <summary>
    /// Cancels the planned messages by writing a <c>cancel</c> action record to each partition that contains any. Throws
    /// <see cref="AdminException"/> if that was too late for a delayed message.
    /// </summary>
    public async Task ApplyAsync(CancellationPlan plan)
    {
        await new ExchangeClient(admin).InstructAsync(plan.Exchange, "cancel", plan.Id, plan.Messages);
        var confirmedMs = admin.Cluster.Time.WallClockMs();
        if (plan.Messages.Any(message => message.State == "delayed" && message.DueMs <= confirmedMs))
            throw new AdminException(
                $"A message with the id '{plan.Id}' became due before its cancellation was confirmed, so it may have been delivered."
            );
    }
}

/// <summary>The pending messages that a cancellation affects, the next one first.</summary>
public sealed record CancellationPlan(
    ExchangeInfo Exchange,
    string Id,
    IReadOnlyList<PendingMessage> Messages,
    IReadOnlyList<PlanWarning> Warnings
);
