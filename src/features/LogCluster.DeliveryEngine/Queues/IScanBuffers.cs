namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Provides the memory for large log scans, so that their caller can deliver the records without a second read and checksum. Called under
/// the lock of the window, with one buffer at a time.
/// </summary>
public interface IScanBuffers
{
    /// <summary>Whether the last scan was so large that the fill should end, and let its records be delivered first.</summary>
    bool EndsFill { get; }

    /// <summary>Returns a buffer of exactly this size, or an empty one if the scan should use its own.</summary>
    Span<byte> Begin(int bytes);

    /// <summary>Ends the use of a buffer that was not empty.</summary>
    /// <param name="isVerified">The buffer contains exactly one batch, with a valid checksum, and the window has consumers.</param>
    void Complete(bool isVerified);
}
