using System.Text;
using LogCluster.Interop.Matrix;

namespace LogCluster.Interop.Drivers;

/// <summary>A stock client that writes a text as records and reads them back. It has no state.</summary>
internal abstract class InteropClient
{
    private const int OutputBufferBytes = 1024 * 1024;

    public static IReadOnlyDictionary<string, InteropClient> All { get; } =
        new InteropClient[] { new ConfluentClient(), new KcatClient(), new KafkaJsClient(), new KafkaConsoleClient() }.ToDictionary(
            client => client.Name
        );

    public abstract string Name { get; }

    /// <summary>True if the writer can set the timestamp of each record.</summary>
    public virtual bool SetsTimestamps => true;

    /// <summary>The headers of a record: the name of the writer, and the line number.</summary>
    public virtual byte[] HeadersOf(int line) => Encoding.ASCII.GetBytes($"source={Name},line={line}");

    public abstract Task WriteAsync(string bootstrap, string topic, string codec, RealText text);

    public abstract Task ReadAsync(string bootstrap, string topic, RecordCheck check);

    /// <summary>Writes a line for each record to the input of a program.</summary>
    protected async Task WriteLinesAsync(Stream stream, RealText text, bool timestamps, bool headers)
    {
        // Disposing it would close the program's input, which belongs to the caller.
        var output = new BufferedStream(stream, OutputBufferBytes);
        for (var line = 0; line < text.Lines; line++)
        {
            if (timestamps)
                output.Write(Encoding.ASCII.GetBytes($"{WrittenTopic.TimestampMs(line)}\t"));
            if (headers)
                output.Write(Encoding.ASCII.GetBytes($"source:{Name},line:{line}\t"));
            output.Write(WrittenTopic.Key(line));
            output.WriteByte((byte)'\t');
            output.Write(text.Line(line).Span);
            output.WriteByte((byte)'\n');
        }

        await output.FlushAsync();
    }
}
