using System.Buffers.Binary;
using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>
/// A node cannot do without its metadata log and its quorum state: it says what is wrong at once, and leaves the files as they are.
/// </summary>
public sealed class DamagedMetadataTests
{
    private const string Directory = "/data/__cluster_metadata-0";
    private const string Log = $"{Directory}/00000000000000000000.log";

    /// <summary>Far less than it takes to give up waiting for a registration.</summary>
    private static readonly TimeSpan AtOnce = TimeSpan.FromSeconds(5);

    [Theory]
    [InlineData("")]
    [InlineData("{")]
    [InlineData("{\"leaderId\":1}")]
    public void A_damaged_quorum_state_ends_the_start_with_one_sentence(string content)
    {
        using var broker = new TestBroker();
        broker.Stop();
        var bytes = Encoding.UTF8.GetBytes(content);
        broker.Machine.Disk.ReplaceFile($"{Directory}/quorum-state", bytes);
        Assert.Contains($"{Directory}/quorum-state is damaged", FailToStart(broker), StringComparison.Ordinal);
        Assert.Equal(bytes, broker.Machine.Disk.ReadAllBytes($"{Directory}/quorum-state"));
    }

    [Fact]
    public void A_damaged_metadata_log_ends_the_start_with_one_sentence()
    {
        using var broker = new TestBroker();
        broker.Run(connection => connection.CreateTopicAsync("t"));
        broker.Stop();
        var content = broker.Machine.Disk.ReadAllBytes(Log);
        var (position, damaged) = (0, -1);
        foreach (var batch in new RecordBatchEnumerator(content))
        {
            if (damaged < 0 && !batch.Header.IsControl)
                damaged = position + RecordBatchLayout.HeaderSizeBytes + 10;
            position += batch.SizeBytes;
        }

        broker.Machine.Disk.CorruptByte(Log, damaged, 0x55);
        Assert.NotEmpty(FailToStart(broker));
        Assert.Equal(content.Length, broker.Machine.Disk.ReadAllBytes(Log).Length);
    }

    /// <summary>
    /// The checksum is right, so it shows only when the node applies what the others tell it is committed: it must not wait for its
    /// registration meanwhile.
    /// </summary>
    [Fact]
    public void An_invalid_metadata_record_ends_the_start_of_a_voter()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(1, connection => connection.CreateTopicAsync("t"));
        cluster.Stop(3);
        var disk = cluster.Machine(3).Disk;
        var content = disk.ReadAllBytes(Log);
        var position = 0;
        foreach (var batch in new RecordBatchEnumerator(content))
        {
            if (!batch.Header.IsControl)
            {
                // Length, attributes, two deltas, no key, length of the value: then the value's frame version.
                content.AsSpan(position + RecordBatchLayout.HeaderSizeBytes + 6, 3).Fill(0x7f);
                BinaryPrimitives.WriteUInt32BigEndian(
                    content.AsSpan(position + RecordBatchLayout.CrcAt),
                    Crc32C.Compute(
                        content.AsSpan(position + RecordBatchLayout.AttributesAt, batch.SizeBytes - RecordBatchLayout.AttributesAt)
                    )
                );
                break;
            }

            position += batch.SizeBytes;
        }

        disk.ReplaceFile(Log, content);
        var began = cluster.World.Now;
        Assert.ThrowsAny<Exception>(() => cluster.Start(3));
        Assert.True(cluster.World.Now - began < AtOnce, $"after {cluster.World.Now - began}");
    }

    private static string FailToStart(TestBroker broker)
    {
        var began = broker.World.Now;
        var reason = Assert.ThrowsAny<Exception>(broker.Start);
        Assert.True(reason is IOException or InvalidDataException, reason.ToString());
        Assert.True(broker.World.Now - began < AtOnce, $"after {broker.World.Now - began}");
        return reason.Message;
    }
}
