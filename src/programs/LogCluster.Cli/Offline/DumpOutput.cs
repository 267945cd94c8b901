using System.Text;
using System.Text.Json;
using LogCluster.Admin.Logs;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Writes the rows and records of a file dump, and counts faults and prints them to stderr. Columns differ between file types. Dispose it
/// to finish the output.
/// </summary>
internal sealed class DumpOutput(OutputFormat format, TextWriter output) : IDisposable
{
    private readonly JsonArray? _array = format == OutputFormat.Json ? new JsonArray(output) : null;
    private readonly MemoryStream _line = new();
    private string[] _csvColumns = [];

    public OutputFormat Format => format;

    public int Faults { get; private set; }

    /// <summary>
    /// Creates a row writer for one file. Tables show the file name as a heading, and other formats include it in each row.
    /// </summary>
    public RowWriter Rows(DataFile file, params string[] columns)
    {
        switch (format)
        {
            case OutputFormat.Json or OutputFormat.Jsonl:
                return new JsonRowWriter(output, columns, _array, ownsArray: false);
            case OutputFormat.Csv:
                var isSame = _csvColumns.AsSpan().SequenceEqual(columns);
                _csvColumns = columns;
                return new CsvRowWriter(output, columns, withNames: !isSame);
            default:
                output.Write($"== {file.FilePath}\n");
                return new TableRowWriter(output, columns);
        }
    }

    public void WriteRecord(ConsumedRecord record, DecodedRecord? decoded, BytesInJson bytes)
    {
        _line.SetLength(0);
        using (var json = new Utf8JsonWriter(_line, JsonText.Options))
        {
            RecordJson.Write(json, new(record), bytes, writer => decoded?.WriteProperty(writer));
        }

        _array?.BeginItem();
        output.Write(Encoding.UTF8.GetString(JsonColours.Paint(_line.GetBuffer().AsSpan(0, (int)_line.Length))));
        if (_array is null)
            output.Write('\n');
    }

    /// <summary>Reports damage. The dump continues as far as it can.</summary>
    public void Fault(DataFile file, string place, string what)
    {
        Faults++;
        output.Flush();
        Console.Error.WriteLine($"{file.FilePath}{(place.Length > 0 ? ", " : "")}{place}: {what}");
    }

    public void Dispose()
    {
        _array?.Dispose();
        output.Flush();
        _line.Dispose();
    }
}

/// <summary>The parts of a segment that a dump shows.</summary>
/// <param name="WithRecords">Whether to show records instead of batches.</param>
/// <param name="WithDecoded">Whether JSON includes the decoded records of internal topics.</param>
/// <param name="WithControl">Whether JSON and CSV include control records.</param>
/// <param name="WithAll">Whether to include temporary files and records below the log start offset.</param>
/// <param name="Bytes">How JSON shows keys and values.</param>
internal sealed record DumpOptions(bool WithRecords, bool WithDecoded, bool WithControl, bool WithAll, BytesInJson Bytes);
