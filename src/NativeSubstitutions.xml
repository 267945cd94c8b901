<linker>
  <!-- HttpClient can decompress Brotli, and its stream type also refers to the large encoder, which nothing calls. -->
  <assembly fullname="System.IO.Compression.Brotli">
    <type fullname="System.IO.Compression.BrotliEncoder">
      <method signature="System.Void InitializeEncoder()" body="remove" />
      <method
        signature="System.Buffers.OperationStatus Compress(System.ReadOnlySpan`1&lt;System.Byte&gt;,System.Span`1&lt;System.Byte&gt;,System.Int32&amp;,System.Int32&amp;,System.IO.Compression.BrotliEncoderOperation)"
        body="remove"
      />
    </type>
  </assembly>
</linker>
