using System.Text;

namespace LogCluster.Core;

/// <summary>
/// Reads the text files that users write, such as settings, passwords and schemas. Text is UTF-8, unless a byte order mark says otherwise.
/// Invalid or oversized text causes an <see cref="IOException"/> that names the file.
/// </summary>
public static class TextFile
{
    /// <summary>The maximum size of a file in bytes, and of piped input in characters.</summary>
    public const int LengthMax = 64 << 20;

    /// <summary>This encoding has its own preamble, so a UTF-8 byte order mark does not select the reader's lenient encoding.</summary>
    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: true, throwOnInvalidBytes: true);

#pragma warning disable RS0030 // These files are outside the data directories, and no simulated node reads them.
    public static string Read(string path) => Read(File.OpenRead(path), path);
#pragma warning restore RS0030

    public static string[] ReadLines(string path) => Read(path).Split(["\r\n", "\r", "\n"], StringSplitOptions.None);

    /// <summary>Reads a stream to its end, and closes it.</summary>
    /// <param name="name">The name of the stream in error messages.</param>
    public static string Read(Stream stream, string name)
    {
        using var reader = new StreamReader(stream, StrictUtf8);
        if (stream.CanSeek && stream.Length > LengthMax)
            throw TooLarge(name);
        var (text, chunk) = (new StringBuilder(), new char[4 << 10]);
        try
        {
            for (int count; (count = reader.Read(chunk)) > 0; )
            {
                if (text.Append(chunk, 0, count).Length > LengthMax)
                    throw TooLarge(name);
            }
        }
        catch (DecoderFallbackException e)
        {
            throw new IOException($"{name} is not UTF-8 text. Save it with the UTF-8 encoding.", e);
        }

        return text.ToString();
    }

    private static IOException TooLarge(string name) => new($"{name} exceeds {LengthMax >> 20} MiB, the size limit for a text file.");
}
