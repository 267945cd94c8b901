using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;

namespace LogCluster.Server.Logging;

/// <summary>
/// Writes a log entry in one of the formats of <c>logcluster.log.format</c>. An entry is one line, except for the stack trace of an
/// exception in the format <c>text</c>.
/// </summary>
internal sealed class LineFormatter() : ConsoleFormatter("logcluster")
{
    private const string TemplateField = "{OriginalFormat}";

    /// <summary>
    /// The JSON writer options. Relaxed escaping keeps non-ASCII letters and quotes readable, and is safe because logs are not rendered as
    /// HTML.
    /// </summary>
    private static readonly JsonWriterOptions JsonOptions = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private volatile string _format = "text";

    /// <summary>The last lines, in the format <c>text</c>.</summary>
    public RecentLines Recent { get; } = new();

    public string Format
    {
        set => _format = value;
    }

    public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
    {
        var message = logEntry.Formatter(logEntry.State, logEntry.Exception);
        var text =
            string.Create(
                CultureInfo.InvariantCulture,
                $"{DateTime.UtcNow:yyyy-MM-dd HH:mm:ss.fff} {LogLine.Of(logEntry.LogLevel, logEntry.Category, logEntry.EventId, message)}"
            ) + (logEntry.Exception is null ? "" : $"\n{logEntry.Exception}");
        Recent.Add(text);
        textWriter.WriteLine(
            _format switch
            {
                "json" => Json(
                    logEntry.LogLevel,
                    logEntry.Category,
                    logEntry.EventId,
                    message,
                    logEntry.State as IReadOnlyList<KeyValuePair<string, object?>>,
                    logEntry.Exception
                ),
                "systemd" => $"<{PriorityOf(logEntry.LogLevel)}>"
                    + LogLine.Of(
                        logEntry.LogLevel,
                        logEntry.Category,
                        logEntry.EventId,
                        logEntry.Exception is { } exception ? $"{message} {exception}" : message
                    ),
                _ => text,
            }
        );
    }

    /// <summary>Maps a log level to the syslog priority that the systemd journal reads from the line prefix.</summary>
    private static int PriorityOf(LogLevel level) =>
        level switch
        {
            LogLevel.Critical => 2,
            LogLevel.Error => 3,
            LogLevel.Warning => 4,
            LogLevel.Information => 6,
            _ => 7,
        };

    private static string Json(
        LogLevel level,
        string area,
        EventId id,
        string message,
        IReadOnlyList<KeyValuePair<string, object?>>? fields,
        Exception? exception
    )
    {
        using var buffer = new MemoryStream();
        using (var json = new Utf8JsonWriter(buffer, JsonOptions))
        {
            json.WriteStartObject();
            json.WriteString("Time", DateTime.UtcNow);
            json.WriteString("Level", LogLevels.NameOf(level));
            json.WriteString("Area", area);
            json.WriteNumber("EventId", id.Id);
            json.WriteString("Event", LogLine.NameOf(id));
            json.WriteString("Message", message);
            foreach (var (name, value) in fields ?? [])
            {
                if (name != TemplateField)
                    WriteField(json, name, value);
            }

            if (exception is not null)
                json.WriteString("Exception", exception.ToString());
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(buffer.GetBuffer(), 0, (int)buffer.Length);
    }

    private static void WriteField(Utf8JsonWriter json, string name, object? value)
    {
        // Fields are named like the parameters of the log methods.
        var field = char.ToUpperInvariant(name[0]) + name[1..];
        switch (value)
        {
            case null:
                json.WriteNull(field);
                break;
            case int or long:
                json.WriteNumber(field, Convert.ToInt64(value, CultureInfo.InvariantCulture));
                break;
            case NodeId node:
                json.WriteNumber(field, node.Value);
                break;
            case LeaderEpoch epoch:
                json.WriteNumber(field, epoch.Value);
                break;
            case PartitionList partitions:
                json.WriteNumber("PartitionCount", partitions.Count);
                json.WriteString(field, partitions.Text);
                break;
            case Duration duration:
                json.WriteNumber(field, duration.Ms);
                break;
            default:
                json.WriteString(field, value.ToString());
                break;
        }
    }
}
