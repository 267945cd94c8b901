namespace LogCluster.Interop.WithKafka;

/// <summary>A voter that Kafka or LogCluster runs, with the operations that tests need of both. The caller disposes the process.</summary>
internal sealed class QuorumMember
{
    private readonly BrokerProcess? _ours;
    private readonly KafkaProcess? _kafka;

    public QuorumMember(KafkaProcess kafka) => (_kafka, Id) = (kafka, kafka.Id);

    public QuorumMember(BrokerProcess ours, int id) => (_ours, Id) = (ours, id);

    public int Id { get; }

    public string Bootstrap => _kafka?.Bootstrap ?? _ours!.Bootstrap;

    public string DataDirectory => _kafka?.DataDirectory ?? _ours!.DataDirectory;

    /// <summary>Starts a stopped node.</summary>
    public Task StartAsync() => _kafka?.StartAsync() ?? _ours!.StartAgainAsync();

    public Task KillAsync() => _kafka?.KillAsync() ?? _ours!.KillAsync();

    /// <summary>Stops the node cleanly. A leader hands over its leadership.</summary>
    public Task TerminateAsync() => _kafka?.TerminateAsync() ?? _ours!.TerminateAsync();

    public void Pause()
    {
        _kafka?.Pause();
        _ours?.Pause();
    }

    public void Resume()
    {
        _kafka?.Resume();
        _ours?.Resume();
    }
}
