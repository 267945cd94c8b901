using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.Operations;

/// <summary>Commits a half message on behalf of its producer, unless the producer decides first.</summary>
public sealed class HalfMessageCommit(AdminClient admin, ExchangeInfo exchange, string id)
{
    private readonly ExchangeClient _client = new(admin);

    /// <summary>Returns the undecided messages with the id. Throws <see cref="AdminException"/> if there is none.</summary>
    public async Task<List<PendingMessage>> PlanAsync()
    {
        // An empty id would select all messages.
        var reports = id.Length == 0 ? [] : await _client.ReportAsync(exchange, MessageCancellation.ListedMax, id);
        return PendingMessage.Of(reports).FindAll(message => message.State is "prepared" or "in doubt") is [_, ..] messages
            ? messages
            : throw new AdminException($"Exchange {exchange.Topic.Name} has no undecided half message with the id '{id}'.");
    }

    /// <summary>Commits the planned messages, which the exchange then delivers.</summary>
    public Task ApplyAsync(List<PendingMessage> messages) => _client.InstructAsync(exchange, "commit", id, messages);
}
