namespace LogCluster.Interop.Transactions;

/// <summary>
/// Copies one partition with the copier that Kafka's own system tests use. That program ends at the last record that it finds at its start,
/// and after some errors. Then it starts again.
/// </summary>
internal sealed class JavaCopier : IAsyncDisposable
{
    private const int RecordsPerTransaction = 50;

    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(100);

    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public JavaCopier(string bootstrap, string name, string from, string to, int partition) =>
        _run = RunAsync(
            KafkaTools.Class(
                "org.apache.kafka.tools.TransactionalMessageCopier",
                "--broker-list",
                bootstrap,
                "--input-topic",
                from,
                "--input-partition",
                $"{partition}",
                "--output-topic",
                to,
                "--consumer-group",
                name,
                "--transactional-id",
                name,
                "--transaction-size",
                $"{RecordsPerTransaction}",
                "--transaction-timeout",
                "10000",
                "--enable-random-aborts",
                "--use-group-metadata"
            )
        );

    /// <summary>The errors of the last run, for the message of a failed test.</summary>
    public string Errors { get; private set; } = "";

    private async Task RunAsync((string File, string[] Arguments) copier)
    {
        while (!_stop.IsCancellationRequested)
        {
            await using var process = new MemberProcess(_ => { }, copier.File, copier.Arguments);
            while (!process.HasEnded && !_stop.IsCancellationRequested)
                await RealTime.PassAsync(Poll);
            Errors = process.Errors;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
