using System.Text;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The <c>quorum-state</c> file of a metadata log: Kafka's JSON, read in data versions 0 and 1 and written in version 1. It has an
/// additional <c>crc32c</c> property, which Kafka ignores, because a changed epoch or vote could elect two leaders. A write is durable when
/// it returns.
/// </summary>
public sealed class ElectionStateFile(IDisk disk, string directory)
{
    private const string FileName = "quorum-state";

    private string FilePath => Path.Combine(directory, FileName);

    /// <summary>
    /// Reads the election state, or returns the initial state if the file is missing. Throws <see cref="InvalidDataException"/> if it is
    /// corrupt.
    /// </summary>
    public ElectionState Read()
    {
        if (!disk.FileExists(FilePath))
            return ElectionState.Initial;
        try
        {
            using var json = JsonDocument.Parse(disk.ReadAllBytes(FilePath));
            var root = json.RootElement;
            var directoryId =
                root.TryGetProperty("votedDirectoryId", out var text) && Uuid.TryParse(text.GetString(), out var id) ? id : Uuid.Zero;
            var state = new ElectionState(
                new NodeId(root.GetProperty("leaderId").GetInt32()),
                new LeaderEpoch(root.GetProperty("leaderEpoch").GetInt32()),
                new NodeId(root.GetProperty("votedId").GetInt32()),
                directoryId
            );
            return root.TryGetProperty("crc32c", out var checksum) && checksum.GetUInt32() != ChecksumOf(state)
                ? throw new FormatException("The checksum does not match.")
                : state;
        }
        catch (Exception e) when (e is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new InvalidDataException(
                $"{FilePath} is damaged, and it stores this node's vote. Restore it from a backup. If this is the only controller, "
                    + $"deleting the file is safe; if the other controllers have a leader, delete {directory}.",
                e
            );
        }
    }

    public void Write(ElectionState state) => disk.ReplaceText(FilePath, $"{{{PropertiesOf(state)},\"crc32c\":{ChecksumOf(state)}}}");

    private static uint ChecksumOf(ElectionState state) => Crc32C.Compute(Encoding.UTF8.GetBytes(PropertiesOf(state)));

    private static string PropertiesOf(ElectionState state) =>
        $"\"leaderId\":{state.Leader},\"leaderEpoch\":{state.Epoch},\"votedId\":{state.VotedFor},"
        + $"\"votedDirectoryId\":\"{state.VotedForDirectory}\",\"data_version\":1";
}

/// <summary>The state that a voter persists across restarts: the epoch, its leader, and the vote cast (KIP-595, KIP-853).</summary>
public readonly record struct ElectionState(NodeId Leader, LeaderEpoch Epoch, NodeId VotedFor, Uuid VotedForDirectory)
{
    public static readonly ElectionState Initial = new(NodeId.None, LeaderEpoch.None, NodeId.None, Uuid.Zero);
}
