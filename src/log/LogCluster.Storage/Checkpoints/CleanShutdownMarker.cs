using System.Text.Json;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// <c>.kafka_cleanshutdown</c>: written by a clean stop after everything was flushed, and deleted before the first change after it.
/// From its broker epoch the controller knows whether this broker's replicas are complete (KIP-966).
/// </summary>
public static class CleanShutdownMarker
{
    public const string FileName = ".kafka_cleanshutdown";

    /// <summary>The epoch of a broker that may have lost records, and of markers of a version without a broker epoch.</summary>
    public const long NoBrokerEpoch = -1;

    /// <summary>
    /// The broker epoch of the last clean stop. Null after a crash, or when the marker cannot be read: recovering the logs is always safe.
    /// </summary>
    public static long? Read(IDisk disk, string directory)
    {
        if (disk.TryReadHint(Path.Combine(directory, FileName)) is not { } text)
            return null;
        try
        {
            using var json = JsonDocument.Parse(text);
            return json.RootElement.TryGetProperty("brokerEpoch", out var epoch) ? epoch.GetInt64() : NoBrokerEpoch;
        }
        catch (Exception damage) when (damage is JsonException or InvalidOperationException or FormatException)
        {
            // The marker is written last and durably, so its existence alone proves a clean stop.
            return NoBrokerEpoch;
        }
    }

    public static void Write(IDisk disk, string directory, long brokerEpoch) =>
        disk.ReplaceText(Path.Combine(directory, FileName), $"{{\"version\":0,\"brokerEpoch\":{brokerEpoch}}}");

    /// <summary>
    /// Deletes the marker at a start. Throws if the marker cannot be deleted: after a crash, the next start would mistake it for a clean
    /// stop.
    /// </summary>
    public static void Delete(IDisk disk, string directory)
    {
        if (disk.FileExists(Path.Combine(directory, FileName)))
            disk.DeleteFile(Path.Combine(directory, FileName));
        // Also when the file is gone: the flush may have failed after an earlier deletion.
        disk.FlushDirectory(directory);
    }
}
