using System.Text;
using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Storage.Tests.Checkpoints;

public sealed class CheckpointChecksumTests
{
    private const string Root = "/data";

    private readonly SimulatedDisk _disk = new(5);

    public CheckpointChecksumTests() => _disk.CreateDirectory(Root);

    [Fact]
    public void No_flipped_bit_and_no_truncation_changes_an_offset()
    {
        var offsets = new SortedDictionary<TopicPartition, long> { [new("a", 0)] = 10, [new("b", 12)] = 3456 };
        OffsetCheckpoint.Write(_disk, $"{Root}/offsets", offsets);
        Assert.All(DamagedVersionsOf($"{Root}/offsets"), text => Assert.Equal(offsets, OffsetCheckpoint.TryParse(text) ?? offsets));
    }

    [Fact]
    public void No_flipped_bit_and_no_truncation_changes_a_leader_epoch()
    {
        List<EpochStart> epochs = [new(new(1), 10), new(new(5), 3456)];
        LeaderEpochCheckpoint.Write(_disk, Root, epochs);
        Assert.Equal(epochs, LeaderEpochCheckpoint.Read(_disk, Root));
        Assert.All(DamagedVersionsOf($"{Root}/{LeaderEpochCheckpoint.FileName}"), text =>
            Assert.Equal(epochs, LeaderEpochCheckpoint.TryParse(text) ?? epochs)
        );
    }

    [Theory]
    [InlineData("\n")]
    [InlineData("\r\n")]
    public void Checkpoints_without_a_checksum_are_accepted(string newLine)
    {
        Assert.Equal(7, OffsetCheckpoint.TryParse("0\n1\nt 0 7\n".ReplaceLineEndings(newLine))![new("t", 0)]);
        Assert.Equal([new(new(2), 7)], LeaderEpochCheckpoint.TryParse("0\n1\n2 7\n".ReplaceLineEndings(newLine))!);
    }

    /// <summary>Returns the file's content with each single bit flipped, and truncated to each length above zero.</summary>
    private IEnumerable<string> DamagedVersionsOf(string path)
    {
        var intact = _disk.ReadAllBytes(path);
        for (var bit = 0; bit < 8 * intact.Length; bit++)
        {
            var bytes = intact.ToArray();
            bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            yield return Encoding.UTF8.GetString(bytes);
        }

        for (var length = 1; length < intact.Length; length++)
            yield return Encoding.UTF8.GetString(intact, 0, length);
    }
}
