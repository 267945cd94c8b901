using LogCluster.Node.Controllers;

namespace LogCluster.Backup.Runtime;

/// <summary>
/// Classifies the failures of backups, restores and standbys. Their own code throws the two exceptions below. An <see cref="IOException"/>
/// comes only from a disk, a connection or an object store, and an <see cref="InvalidDataException"/> only from unusable data.
/// </summary>
internal static class Failures
{
    /// <summary>Returns whether the cluster was not ready, or an I/O operation failed, so that a retry may succeed.</summary>
    public static bool IsTransient(this Exception failure) => failure is RetryLaterException or IOException;

    /// <summary>Returns whether the request or its data is invalid, so that a retry would fail in the same way.</summary>
    public static bool IsPermanent(this Exception failure) => failure is PermanentFailureException or InvalidDataException;

    /// <summary>Returns whether a failure is not a bug. Controller faults and shutdown are expected too.</summary>
    public static bool IsExpected(this Exception failure) =>
        failure.IsTransient() || failure.IsPermanent() || failure.IsControllerFault() || failure is ObjectDisposedException;

    /// <summary>
    /// Throws <see cref="RetryLaterException"/> for a retriable error code, and <see cref="PermanentFailureException"/> for any other.
    /// </summary>
    public static void Check(ErrorCode error, string? message = null)
    {
        var reason = message?.TrimEnd('.') ?? $"the cluster responded with {error}";
        if (error != ErrorCode.None)
            throw error.IsRetriable() ? new RetryLaterException(reason) : new PermanentFailureException(reason);
    }
}

/// <summary>Thrown when the cluster cannot perform an operation yet, such as during an election. The message is a clause.</summary>
internal sealed class RetryLaterException(string? reason, Exception? cause = null) : Exception(reason, cause);

/// <summary>Thrown when an operation cannot succeed until the operator changes something. The message is a clause.</summary>
internal sealed class PermanentFailureException(string? reason, Exception? cause = null) : Exception(reason, cause);
