namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Provides the memory for large log scans, so that their caller can deliver the records without a second read and checksum. Called under
/// the lock of the window, with one buffer at a time.
/// </summary>
public interface IScanBuffers
{
    /// <summary>Whether to stop filling the window, so that the records of the last large scan are delivered first.</summary>
    bool EndsFill { get; }

    /// <summary>Returns a scan buffer of exactly this size, or an empty span if the scan should allocate its own buffer.</summary>
    Span<byte> Begin(int bytes);

    /// <summary>Signals that the scan has finished with the non-empty buffer from <c>Begin</c>.</summary>
    /// <param name="isVerified">The buffer contains exactly one batch, with a valid checksum, and the window has consumers.</param>
    void Complete(bool isVerified);
}
