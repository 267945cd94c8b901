namespace LogCluster.KafkaApi.Gateway;

/// <summary>Switches for gateway safeguards. Only tests disable a safeguard, to prove that their checks detect the resulting bug.</summary>
public sealed record GatewayFailpoints
{
    public static readonly GatewayFailpoints None = new();

    /// <summary>Waits for a stalled broker's produce response. Otherwise the broker appends both the batch and its retry.</summary>
    public bool WaitsForStalledProduce { get; init; } = true;

    /// <summary>Rejects the batches that are queued behind a failed batch. Otherwise they overtake its retry.</summary>
    public bool RejectsQueuedBatches { get; init; } = true;

    /// <summary>Forwards share acknowledgements from a second connection. Otherwise their records are redelivered.</summary>
    public bool ForwardsAcknowledgementsWithoutSession { get; init; } = true;

    /// <summary>Fails a listing while a coordinator partition has no leader. Otherwise the listing silently omits its groups.</summary>
    public bool RejectsPartialListings { get; init; } = true;
}
