using System.Text.Json;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// The <c>.kafka_cleanshutdown</c> file, which marks a clean shutdown. It is written after the final flush, and deleted before the first
/// change after a restart. The controller uses its broker epoch to decide whether this broker's replicas are complete (KIP-966).
/// </summary>
public static class CleanShutdownMarker
{
    public const string FileName = ".kafka_cleanshutdown";

    /// <summary>
    /// The broker epoch placeholder for a broker that may have lost records, and for older markers that contain no epoch.
    /// </summary>
    public const long NoBrokerEpoch = -1;

    /// <summary>
    /// Returns the broker epoch of the last clean shutdown. Returns null after a crash or if the marker is unreadable, because recovery is
    /// always safe.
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
            // The marker is written last and durably, so its existence alone proves a clean shutdown.
            return NoBrokerEpoch;
        }
    }

    public static void Write(IDisk disk, string directory, long brokerEpoch) =>
        disk.ReplaceText(Path.Combine(directory, FileName), $"{{\"version\":0,\"brokerEpoch\":{brokerEpoch}}}");

    /// <summary>
    /// Durably deletes the marker. Throws on failure, because the next startup would mistake a crash for a clean shutdown.
    /// </summary>
    public static void Delete(IDisk disk, string directory)
    {
        if (disk.FileExists(Path.Combine(directory, FileName)))
            disk.DeleteFile(Path.Combine(directory, FileName));
        // Also when the file is gone: the flush may have failed after an earlier deletion.
        disk.FlushDirectory(directory);
    }
}
