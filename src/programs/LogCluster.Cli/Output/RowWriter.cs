using System.Text;
using System.Text.Json;
using Spectre.Console;

namespace LogCluster.Cli.Output;

/// <summary>
/// Prints rows with the same columns in one of the formats. Values are strings, numbers, booleans, lists of them, null, or <see
/// cref="Shown"/>. Dispose ends the output. A table appears only then, because its column widths depend on all rows. Belongs to one
/// command.
/// </summary>
internal abstract class RowWriter : IDisposable
{
    /// <summary>A callback for a table without rows, which would otherwise print nothing. Other output formats do not invoke it.</summary>
    public Action? WhenEmpty { get; set; }

    /// <summary>Creates the writer for an output format. A column may have another title in tables: <c>lagSeconds|behind</c>.</summary>
    public static RowWriter Create(OutputFormat format, TextWriter output, params string[] columns)
    {
        string[] names = [.. columns.Select(column => column.Split('|')[0])];
        return format switch
        {
            OutputFormat.Json => new JsonRowWriter(output, names, new JsonArray(output), ownsArray: true),
            OutputFormat.Jsonl => new JsonRowWriter(output, names, null, ownsArray: false),
            OutputFormat.Csv => new CsvRowWriter(output, names),
            _ => new TableRowWriter(output, [.. columns.Select(column => column.Split('|')[^1])]),
        };
    }

    /// <summary>Writes one value for each column.</summary>
    public abstract void Write(params object?[] values);

    public abstract void Dispose();
}

/// <summary>
/// Writes rows as a text table with right-aligned numbers. Cells are never wrapped, so a line may exceed the terminal width.
/// </summary>
internal sealed class TableRowWriter(TextWriter output, string[] columns) : RowWriter
{
    private const int DetailWidth = 116;

    private readonly List<object?[]> _rows = [];
    private readonly Dictionary<int, List<string>> _details = [];

    public override void Write(params object?[] values) => _rows.Add(values);

    /// <summary>Prints indented, wrapped lines below the last row, for values that are too long for a column.</summary>
    public void WriteBelow(List<string> details) => _details[_rows.Count] = details;

    public override void Dispose()
    {
        // A table without rows would only show column names. Errors are on stderr.
        if (_rows.Count == 0)
        {
            WhenEmpty?.Invoke();
            return;
        }

        // Spectre's own table takes ten seconds for the 100,000 rows of a large cluster.
        List<Cell[]> lines =
        [
            [.. columns.Select(column => CellOf(Title(column)))],
            .. _rows.Select(row => Array.ConvertAll(row, CellOf)),
        ];
        var layout = columns
            .Select(
                (_, i) =>
                    (
                        Width: lines.Max(cells => cells[i].Width),
                        IsRight: _rows.TrueForAll(row => Shown.ValueOf(row[i]) is null or int or long or double)
                    )
            )
            .ToList();
        var line = new StringBuilder();
        foreach (var (index, cells) in lines.Index())
        {
            foreach (var (cell, (width, isRight)) in cells.Zip(layout))
                line.Append(' ', isRight ? width - cell.Width : 0).Append(cell.Text).Append(' ', 2 + (isRight ? 0 : width - cell.Width));
            output.WriteLine(line.ToString().AsSpan().TrimEnd());
            line.Clear();
            foreach (
                var part in _details
                    .GetValueOrDefault(index, [])
                    .SelectMany(text => SafeText.Escape(text).EnumerateRunes().Chunk(DetailWidth))
            )
                output.WriteLine($"    {string.Concat(part)}");
        }

        output.Flush();
    }

    private static Cell CellOf(object? value)
    {
        var text = SafeText.Escape((value as Shown)?.Text ?? CellText.Of(Shown.ValueOf(value)));
        int? colour = (value as Shown)?.Tone switch
        {
            Tone.Good => 32,
            Tone.Warning => 93,
            Tone.Bad => 91,
            _ => null,
        };
        return new(
            colour is not null && Terminal.HasColours ? $"\e[{colour}m{text}\e[0m" : text,
            Ascii.IsValid(text) ? text.Length : text.GetCellWidth()
        );
    }

    /// <summary>Converts a column name to a table heading: <c>logStartOffset</c> becomes <c>LOG START OFFSET</c>.</summary>
    private static string Title(string column) =>
        string.Concat(column.Select(letter => char.IsUpper(letter) ? $" {letter}" : $"{letter}")).ToUpperInvariant();

    private readonly record struct Cell(string Text, int Width);
}

/// <summary>Writes rows as CSV (RFC 4180), with LF line endings.</summary>
internal sealed class CsvRowWriter : RowWriter
{
    private readonly TextWriter _output;

    public CsvRowWriter(TextWriter output, string[] columns, bool withNames = true)
    {
        _output = output;
        if (withNames)
            WriteLine(columns);
    }

    public override void Write(params object?[] values) => WriteLine(values.Select(value => CellText.Of(Shown.ValueOf(value))));

    private void WriteLine(IEnumerable<string> fields)
    {
        _output.Write(Terminal.ForStdout(string.Join(',', fields.Select(field => Quote(CsvCell.Escape(field))))));
        _output.Write('\n');
    }

    private static string Quote(string field) =>
        field.AsSpan().IndexOfAny(",\"\r\n") < 0 ? field : $"\"{field.Replace("\"", "\"\"", StringComparison.Ordinal)}\"";

    public override void Dispose() => _output.Flush();
}

/// <summary>Writes each row as a JSON object keyed by column name, either in an array or one per line.</summary>
internal sealed class JsonRowWriter(TextWriter output, string[] columns, JsonArray? array, bool ownsArray) : RowWriter
{
    private readonly MemoryStream _line = new();

    public override void Write(params object?[] values)
    {
        Invariant.Check(values.Length == columns.Length);
        _line.SetLength(0);
        using (var json = new Utf8JsonWriter(_line, JsonText.Options))
        {
            json.WriteStartObject();
            for (var i = 0; i < columns.Length; i++)
            {
                json.WritePropertyName(columns[i]);
                JsonText.WriteValue(json, Shown.ValueOf(values[i]));
            }

            json.WriteEndObject();
        }

        array?.BeginItem();
        output.Write(Encoding.UTF8.GetString(JsonColours.Paint(_line.GetBuffer().AsSpan(0, (int)_line.Length))));
        if (array is null)
            output.Write('\n');
    }

    public override void Dispose()
    {
        if (ownsArray)
            array?.Dispose();
        output.Flush();
        _line.Dispose();
    }
}

/// <summary>Writes the brackets and commas of a JSON array whose items come from several writers. Dispose closes it.</summary>
internal sealed class JsonArray(TextWriter output) : IDisposable
{
    private bool _any;

    public void BeginItem()
    {
        output.Write(_any ? ",\n " : "[");
        _any = true;
    }

    public void Dispose() => output.Write(_any ? "]\n" : "[]\n");
}
