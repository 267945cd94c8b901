namespace LogCluster.Chaos.Clients;

/// <summary>
/// Two threads of librdkafka can wait for each other when a broker is away for a moment (confluentinc/librdkafka#5476). Such a consumer
/// reads nothing more, and its disposal never ends.
/// </summary>
internal static class HungClient
{
    /// <summary>
    /// A consumer that is silent for so long is replaced. Shorter than the waits that the checker reports, so it still notices a cluster
    /// that does not serve the next one.
    /// </summary>
    public static readonly TimeSpan Silence = TimeSpan.FromSeconds(15);

    private static readonly TimeSpan DisposalMax = TimeSpan.FromSeconds(10);

    /// <summary>Disposes a client, or leaves it behind.</summary>
    public static void Dispose(Action dispose) => Task.Factory.StartNew(dispose, TaskCreationOptions.LongRunning).Wait(DisposalMax);
}
