namespace LogCluster.Interop.WithKafka;

/// <summary>Compares the metadata logs in the directories of several nodes, of Kafka or LogCluster.</summary>
internal static class MetadataLogs
{
    /// <summary>
    /// Completes when the first segment has the same bytes on all nodes, at least up to the longest length at the time of the call.
    /// </summary>
    public static async Task CheckEqualAsync(params string[] dataDirectories)
    {
        string[] files =
        [
            .. dataDirectories.Select(directory => Path.Combine(directory, "__cluster_metadata-0", "00000000000000000000.log")),
        ];
        var length = files.Max(file => new FileInfo(file).Length);
        Assert.True(length > 1_000, "the metadata log is almost empty");
        await Wait.UntilAsync(
            () => files.All(file => new FileInfo(file).Length >= length),
            () => $"The logs have {string.Join(", ", files.Select(file => new FileInfo(file).Length))} of {length} bytes."
        );
        var first = await ReadAsync(files[0], length);
        foreach (var file in files.Skip(1))
            Assert.True((await ReadAsync(file, length)).SequenceEqual(first), $"{file} differs from {files[0]}");
    }

    private static async Task<byte[]> ReadAsync(string file, long length)
    {
        await using var stream = new FileStream(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        var bytes = new byte[length];
        await stream.ReadExactlyAsync(bytes);
        return bytes;
    }
}
