using LogCluster.Amqp10.Wire;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp10.Sessions;

/// <summary>A link that declares and discharges local transactions (section 4.2). Closing it rolls back its open transactions.</summary>
internal sealed class CoordinatorLink(Session session, Attach attach) : IncomingLink(session, attach)
{
    private const string Distributed = "distributed (XA) transactions; use a local transaction, such as a transacted JMS session";

    private readonly HashSet<long> _declared = [];

    /// <summary>
    /// The error condition that reports a rollback to this client. Qpid JMS 2.10 reports the standard condition as a transaction in doubt,
    /// and any other condition as a rollback.
    /// </summary>
    private string RollbackCondition =>
        Connection.Parameters.ClientProperties.Find("product")?.Text == "QpidJMS"
            ? "amqp:precondition-failed"
            : "amqp:transaction:rollback";

    protected override int Window => 64;

    protected override Task OpenAsync() =>
        Request.Target.Value[0] is var wanted
        && wanted.Contains("amqp:distributed-transactions")
        && !wanted.Contains("amqp:local-transactions")
            ? throw Errors.Unsupported(Distributed)
            : Task.CompletedTask;

    protected override void WriteOwnTerminus(ValueWriter fields) =>
        fields
            .List(Descriptor.Coordinator)
            .Texts(FormatCode.Symbol32, "amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn")
            .End();

    protected override async ValueTask ProcessAsync(IncomingDelivery delivery, MessageSections sections, ReadOnlyMemory<byte> body)
    {
        if (delivery.Transfer is not { IsSettled: false, DeliveryId: { } deliveryId })
            throw Errors.IllegalState("a message to the transaction coordinator must be unsettled");
        var request =
            sections.HasEncodedBody && TypedValue.Read(body) is { Descriptor: Descriptor.AmqpValue } value ? value.Undescribed : default;
        if (request is not { IsList: true, Descriptor: Descriptor.Declare or Descriptor.Discharge })
            throw Errors.InvalidField("the transaction coordinator accepts only declare and discharge");
        if (request.Descriptor == Descriptor.Declare)
        {
            Declare(deliveryId, globalId: request[0]);
            return;
        }

        var fields = new FieldList(request);
        await DischargeAsync(TransactionIds.Read(fields.Value()), fails: fields.Flag());
        WriteOutcome(deliveryId, deliveryId, Descriptor.Accepted);
    }

    /// <summary>
    /// Returns whether an error must detach the link. Detaching is the only way to notify a client whose source lacks the <c>rejected</c>
    /// outcome.
    /// </summary>
    protected override bool EndsLink(AmqpException error) =>
        Request.Source.Outcomes is { IsNull: false } outcomes && !outcomes.Contains("amqp:rejected:list");

    protected override async Task CloseAsync()
    {
        await base.CloseAsync();
        foreach (var rollback in _declared.Select(id => Session.Transactions.Take(id).RollbackAsync()).ToList())
            await rollback;
    }

    private void Declare(uint deliveryId, TypedValue globalId)
    {
        if (!globalId.IsNull)
            throw Errors.Unsupported(Distributed);
        var id = Session.Transactions.Add(Connection.BeginTransaction());
        _declared.Add(id);
        var outcome = new Outcome(Descriptor.Declared, TransactionId: id);
        Session.Writer.WriteDisposition(Role.Receiver, first: deliveryId, last: null, settled: true, outcome);
    }

    private async Task DischargeAsync(long id, bool fails)
    {
        if (!_declared.Remove(id))
            throw TransactionIds.Unknown();
        var transaction = Session.Transactions.Take(id);
        if (fails)
            await transaction.RollbackAsync();
        else if (await transaction.CommitAsync() is { } failure)
            throw Errors.Of(RollbackCondition, $"the transaction was rolled back: {failure}");
    }
}

/// <summary>The open transactions of a connection, which all its sessions may use.</summary>
/// <param name="lastId">
/// The starting point for transaction ids. Must differ between connections, so that ids issued before a reconnect are not recognized.
/// </param>
internal sealed class OpenTransactions(long lastId)
{
    private readonly Dictionary<long, ClientTransaction> _byId = [];
    private long _lastId = lastId;

    public ClientTransaction? Find(long id) => _byId.GetValueOrDefault(id);

    public long Add(ClientTransaction transaction)
    {
        _byId.Add(++_lastId, transaction);
        return _lastId;
    }

    public ClientTransaction Take(long id) => _byId.Remove(id, out var transaction) ? transaction : throw TransactionIds.Unknown();
}
