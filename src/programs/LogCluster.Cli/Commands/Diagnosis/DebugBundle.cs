using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary>
/// Collects the files of a debug bundle, and lists the items that are missing. Files stay in memory until the end, so an interruption
/// leaves no partial archive. Thread-safe.
/// </summary>
internal sealed class DebugBundle
{
    public const string MissingFile = "missing.txt";

    /// <summary>The archive's top-level directory, which keeps the extracted files together.</summary>
    private const string Directory = "logcluster-debug/";

    private readonly SortedDictionary<string, string> _files = new(StringComparer.Ordinal);
    private readonly SortedSet<string> _missing = new(StringComparer.Ordinal);

    public void Add(string name, string content)
    {
        lock (_files)
            _files[name] = content;
    }

    public void AddMissing(string what, string why)
    {
        lock (_files)
            _missing.Add($"{what}: {why.Trim().ReplaceLineEndings(" ")}");
    }

    /// <summary>Writes the bundle as a .tar.gz archive, and returns the number of items that could not be collected.</summary>
    public int Write(Stream target)
    {
        using var packed = new GZipStream(target, CompressionLevel.Optimal, leaveOpen: true);
        using var archive = new TarWriter(packed, TarEntryFormat.Pax, leaveOpen: true);
        lock (_files)
        {
            Add(MissingFile, _missing.Count == 0 ? "Nothing is missing.\n" : string.Concat(_missing.Select(line => $"{line}\n")));
            foreach (var (name, content) in _files)
            {
                using var data = new MemoryStream(Encoding.UTF8.GetBytes(content));
                archive.WriteEntry(
                    new PaxTarEntry(TarEntryType.RegularFile, Directory + name) { DataStream = data, Mode = PrivateFile.Mode }
                );
            }

            return _missing.Count;
        }
    }
}
