using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>Copies the records of one topic to another in transactions, and notes what it does.</summary>
internal sealed class TransactionalCopier : ConfluentCopier
{
    private const string Name = "copier";

    private readonly HistoryWriter _history;
    private int _producer;
    private int _record;
    private string _transaction = "";
    private long _startMs;

    public TransactionalCopier(string bootstrap, HistoryWriter history, string from, string to)
        : base(bootstrap, Name, from, to)
    {
        _history = history;
        history.Add(new ProducerStarted(Name, (int)Acks.All, IsIdempotent: true));
    }

    protected override void OnProducer() => (_producer, _record) = (_producer + 1, 0);

    protected override void OnHang() => _history.Add(new ClientReplaced(Name, HistoryWriter.NowMs));

    protected override void OnRead(ConsumeResult<Ignore, string> original) =>
        _history.Add(
            new RecordRead(
                Name,
                RecordProducer.NameOf(original.TopicPartition),
                original.Offset,
                original.Message.Value,
                HistoryWriter.NowMs,
                Name
            )
        );

    protected override void OnTransaction(int number) => (_transaction, _startMs) = ($"{Name}-{number}", HistoryWriter.NowMs);

    protected override void OnEnded(bool? isCommitted) =>
        _history.Add(
            new TransactionEnded(
                Name,
                _transaction,
                _startMs,
                HistoryWriter.NowMs,
                isCommitted switch
                {
                    true => Outcome.Ok,
                    false => Outcome.Failed,
                    _ => Outcome.Unknown,
                }
            )
        );

    protected override (string Value, Action<DeliveryReport<Null, string>>? OnReport) CopyOf(ConsumeResult<Ignore, string> original)
    {
        var (id, transaction, startMs) = (new RecordId(Name, _producer, _record++).ToString(), _transaction, HistoryWriter.NowMs);
        return (id, report =>
            _history.Add(
                new Produced(
                    Name,
                    RecordProducer.NameOf(report.TopicPartition),
                    id,
                    startMs,
                    HistoryWriter.NowMs,
                    report.Error.IsError ? Outcome.Unknown : Outcome.Ok,
                    report.Offset.IsSpecial ? null : report.Offset.Value,
                    transaction,
                    original.Message.Value
                )
            )
        );
    }
}
