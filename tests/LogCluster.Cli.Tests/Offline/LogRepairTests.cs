using System.Buffers.Binary;
using LogCluster.Cli.Tests.Support;
using LogCluster.Records;

namespace LogCluster.Cli.Tests.Offline;

public sealed class LogRepairTests(GoldenDirectories golden) : IClassFixture<GoldenDirectories>
{
    private const int AttributesAt = 22,
        TransactionalFlag = 0x10,
        ControlFlag = 0x20,
        ProducerAt = 43,
        TypeAt = 69;

    [Fact]
    public async Task A_repair_says_what_is_lost_and_keeps_the_damaged_files()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var logctl = new Logctl();
        var segment = Path.Combine(copy.Path, "flipped-middle-0", "00000000000000000082.log");
        var original = await File.ReadAllBytesAsync(segment);

        var planned = (await logctl.RunAsync($"log repair {copy.Path} --dry-run -o jsonl")).Failed(1, "--execute repairs");
        var damage = planned.Objects.Single(step => step.GetProperty("file").GetString() == segment);
        Assert.Equal((94, 6), (damage.GetProperty("offset").GetInt32(), damage.GetProperty("lostOffsets").GetInt32()));
        Assert.Equal(original, await File.ReadAllBytesAsync(segment));

        // It gives up records, so it does not repair all partitions at once.
        (await logctl.RunAsync($"log repair {copy.Path} --execute")).Failed(2, "Specify each partition");
        (await logctl.RunAsync($"log repair {Path.GetDirectoryName(segment)} --execute")).Succeeded();
        Assert.Equal(original, await File.ReadAllBytesAsync($"{segment}.damaged"));
        (await logctl.RunAsync($"log verify {Path.GetDirectoryName(segment)}")).Succeeded();
        // All other records have their offsets.
        var offsets = (await logctl.RunAsync($"log dump {Path.GetDirectoryName(segment)} -o jsonl"))
            .Succeeded()
            .Objects.Select(record => record.GetProperty("offset").GetInt32())
            .ToList();
        Assert.Contains(93, offsets);
        Assert.DoesNotContain(94, offsets);
        Assert.Contains(100, offsets);
    }

    [Fact]
    public async Task Nothing_is_given_up_while_the_journal_may_have_it()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        copy.Write("journal-00000000000000000001-7", "");
        (await new Logctl().RunAsync($"log repair {Path.Combine(copy.Path, "plain-0")} --execute")).Failed(
            1,
            "Start the node, which restores them"
        );

        var partition = Path.Combine(copy.Path, "plain-0");
        (await new Logctl().RunAsync($"log repair {partition} --execute --ignore-journal")).EndedWith(0);
        (await new Logctl().RunAsync($"log verify {partition}")).EndedWith(0);
    }

    /// <summary>Otherwise consumers would see the aborted records, and skip later ones.</summary>
    [Fact]
    public async Task A_damaged_marker_of_an_aborted_transaction_is_written_again()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "txn-0");
        var segment = Path.Combine(partition, "00000000000000000002.log");
        var (logctl, original, index) = (
            new Logctl(),
            await File.ReadAllBytesAsync(segment),
            await File.ReadAllBytesAsync(Path.ChangeExtension(segment, ".txnindex"))
        );
        var marker = BinaryPrimitives.ReadInt64BigEndian(index.AsSpan(18));
        await DamageAsync(segment, original, PositionOf(original, marker) + 70);

        var steps = (await logctl.RunAsync($"log repair {partition} --execute -o jsonl")).Succeeded().Objects;
        Assert.Equal((marker, 0), (steps[0].GetProperty("offset").GetInt64(), steps[0].GetProperty("lostOffsets").GetInt32()));
        // Only the epoch of the coordinator is not known.
        Assert.Equal(original.Length, (await File.ReadAllBytesAsync(segment)).Length);
        Assert.Equal(index, await File.ReadAllBytesAsync(Path.ChangeExtension(segment, ".txnindex")));
        (await logctl.RunAsync($"log verify {partition}")).Succeeded();
    }

    /// <summary>Otherwise the committed records would be lost if the producer aborts its next transaction.</summary>
    /// <param name="damagedAt">The type of the marker, its producer id, or its timestamp.</param>
    [Theory]
    [InlineData(69)]
    [InlineData(50)]
    [InlineData(30)]
    public async Task A_damaged_marker_of_a_committed_transaction_is_written_again(int damagedAt)
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "txn-0");
        var (segment, original, commit) = (
            from path in Directory.GetFiles(partition, "*.log").Order(StringComparer.Ordinal)
            let bytes = File.ReadAllBytes(path)
            from batch in Positions(bytes)
            where (bytes[batch.Position + AttributesAt] & ControlFlag) != 0 && bytes[batch.Position + TypeAt] == 1
            select (path, bytes, batch)
        ).First();
        await DamageAsync(segment, original, commit.Position + damagedAt);

        var steps = (await new Logctl().RunAsync($"log repair {partition} --execute -o jsonl")).Succeeded().Objects;
        Assert.Equal((commit.Offset, 0), (steps[0].GetProperty("offset").GetInt64(), steps[0].GetProperty("lostOffsets").GetInt32()));
        var (repaired, producer) = (
            await File.ReadAllBytesAsync(segment),
            (commit.Position + ProducerAt)..(commit.Position + ProducerAt + sizeof(long) + sizeof(short))
        );
        Assert.Equal(1, repaired[commit.Position + TypeAt]);
        Assert.Equal(original[producer], repaired[producer]);
    }

    [Theory]
    [InlineData(1)] // A commit before another commit.
    [InlineData(2)] // A commit before an abort.
    [InlineData(3)] // An abort.
    public async Task Each_transaction_retains_its_outcome_when_a_marker_is_destroyed(int marker)
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "txn-0");
        var (markers, outcomes) = TransactionsOf(partition);
        DestroyMarker(Path.Combine(partition, markers[marker].Name), markers[marker].Position);

        (await new Logctl().RunAsync($"log repair {partition} --execute")).Succeeded();

        Assert.Equal(outcomes, TransactionsOf(partition).Outcomes);
    }

    [Fact]
    public async Task Each_inferred_commit_follows_its_own_transaction()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Directory.CreateDirectory(Path.Combine(copy.Path, "two-0")).FullName;
        File.Copy(Path.Combine(copy.Path, "txn-0", "partition.metadata"), Path.Combine(partition, "partition.metadata"));
        var segment = Path.Combine(partition, $"{0:D20}.log");
        for (var producerId = 0; producerId < 3; producerId++)
        {
            using var data = new RecordBatchBuilder
            {
                BaseOffset = 2 * producerId,
                ProducerId = producerId,
                ProducerEpoch = 0,
                BaseSequence = 0,
                IsTransactional = true,
            };
            using var marker = new RecordBatchBuilder { BaseOffset = (2 * producerId) + 1 };
            data.Append(0, "key"u8.ToArray(), "value"u8.ToArray(), []);
            new EndTransactionMarker(true, CoordinatorEpoch: 0).AppendTo(marker, producerId, 0, 0);
            await File.AppendAllBytesAsync(segment, data.Build());
            await File.AppendAllBytesAsync(segment, marker.Build());
        }

        var noProducers = Convert.FromHexString("000148674BC700000000");
        await File.WriteAllBytesAsync(Path.Combine(partition, $"{6:D20}.snapshot"), noProducers);
        var (markers, outcomes) = TransactionsOf(partition);
        markers[..2].ForEach(marker => DestroyMarker(segment, marker.Position));

        (await new Logctl().RunAsync($"log repair {partition} --execute --accept-unknown-outcomes")).Succeeded();

        Assert.Equal(outcomes, TransactionsOf(partition).Outcomes);
    }

    [Fact]
    public async Task A_marker_that_is_lost_with_its_index_requires_consent()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "txn-0");
        var (name, position) = TransactionsOf(partition).Markers[0];
        DestroyMarker(Path.Combine(partition, name), position);
        File.Delete(Path.Combine(partition, Path.ChangeExtension(name, ".txnindex")));

        (await new Logctl().RunAsync($"log repair {partition} --execute")).Failed(1, "1 fault left");
        Assert.Empty(Directory.GetFiles(partition, "*.damaged"));
        (await new Logctl().RunAsync($"log repair {partition} --execute --accept-unknown-outcomes")).Succeeded();
    }

    private static void DestroyMarker(string segment, int position)
    {
        using var file = File.OpenHandle(segment, access: FileAccess.Write);
        RandomAccess.Write(file, new byte[50], position + 20);
    }

    /// <summary>Returns the marker positions, and whether each transactional batch is committed (null while it is open).</summary>
    private static (List<(string Name, int Position)> Markers, Dictionary<long, bool?> Outcomes) TransactionsOf(string partition)
    {
        var batches = (
            from path in Directory.GetFiles(partition, "*.log").Order(StringComparer.Ordinal)
            let bytes = File.ReadAllBytes(path)
            from batch in Positions(bytes)
            let header = bytes[batch.Position..]
            where (header[AttributesAt] & TransactionalFlag) != 0
            let isCommit = (header[AttributesAt] & ControlFlag) == 0 ? (bool?)null : header[TypeAt] == 1
            select (
                Place: (Path.GetFileName(path), batch.Position),
                batch.Offset,
                Producer: BitConverter.ToInt64(header, ProducerAt),
                isCommit
            )
        ).ToList();
        var markers = batches.FindAll(batch => batch.isCommit is not null);
        return (
            markers.ConvertAll(marker => marker.Place),
            batches
                .Except(markers)
                .ToDictionary(
                    batch => batch.Offset,
                    batch => markers.Find(end => end.Producer == batch.Producer && end.Offset > batch.Offset).isCommit
                )
        );
    }

    [Fact]
    public async Task Offsets_of_a_damaged_last_batch_are_not_used_again()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "plain-0");
        var segment = Directory.GetFiles(partition, "*.log").Order(StringComparer.Ordinal).Last();
        var original = await File.ReadAllBytesAsync(segment);
        var last = Positions(original).Last();
        await DamageAsync(segment, original, original.Length - 1);
        var end = last.Offset + BinaryPrimitives.ReadInt32BigEndian(original.AsSpan(last.Position + 23)) + 1;
        await File.WriteAllTextAsync(Path.Combine(copy.Path, "replication-offset-checkpoint"), $"0\n1\nplain 0 {end}\n");

        var step = Assert.Single((await new Logctl().RunAsync($"log repair {partition} --execute -o jsonl")).Succeeded().Objects);
        Assert.Equal((last.Offset, end - last.Offset), (step.GetProperty("offset").GetInt64(), step.GetProperty("lostOffsets").GetInt64()));
        (await new Logctl().RunAsync($"log verify {partition}")).Succeeded();
    }

    [Fact]
    public async Task A_segment_may_have_a_gigabyte()
    {
        using var copy = new TemporaryDirectory();
        CopyTo(golden.DataOf("killed/damaged", 1), copy.Path);
        var partition = Path.Combine(copy.Path, "zeros-0");
        var segment = Directory.GetFiles(partition, "*.log").Order(StringComparer.Ordinal).Last();
        using (var file = File.OpenWrite(segment))
            file.SetLength(300 << 20);
        (await new Logctl().RunAsync($"log repair {partition} --execute")).Succeeded();
        Assert.InRange(new FileInfo(segment).Length, 1, 1 << 20);
        Assert.Equal(300 << 20, new FileInfo($"{segment}.damaged").Length);
        Assert.Empty(Directory.GetFiles(partition, "*.tmp"));
    }

    private static async Task DamageAsync(string path, byte[] content, int position)
    {
        var damaged = content.ToArray();
        damaged[position] ^= 1;
        await File.WriteAllBytesAsync(path, damaged);
    }

    private static int PositionOf(byte[] segment, long offset) => Positions(segment).First(batch => batch.Offset == offset).Position;

    private static IEnumerable<(int Position, long Offset)> Positions(byte[] segment)
    {
        for (var at = 0; at < segment.Length; at += 12 + BinaryPrimitives.ReadInt32BigEndian(segment.AsSpan(at + 8)))
            yield return (at, BinaryPrimitives.ReadInt64BigEndian(segment.AsSpan(at)));
    }

    [Theory]
    [InlineData("log repair /nonexistent", 1, "is not a data directory")]
    [InlineData("log repair /nonexistent --dry-run --execute", 2, "not both")]
    [InlineData("log verify", 2, "Specify data directories, or use --cluster")]
    [InlineData("log verify /nonexistent --cluster", 2, "Specify data directories, or use --cluster")]
    public async Task Wrong_command_lines_are_explained(string words, int exitCode, string because) =>
        (await new Logctl().RunAsync(words)).Failed(exitCode, because);

    private static void CopyTo(string source, string target)
    {
        foreach (var file in Directory.EnumerateFiles(source, "*", SearchOption.AllDirectories))
        {
            var copy = Path.Combine(target, Path.GetRelativePath(source, file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.Copy(file, copy);
        }
    }
}
