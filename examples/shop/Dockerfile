FROM python:3.14-slim AS packages
COPY requirements.txt /
RUN pip install --no-cache-dir --target /packages -r /requirements.txt

FROM python:3.14-slim
COPY --from=packages /packages /packages
ENV PYTHONPATH=/packages
WORKDIR /app
CMD ["python", "-m", "uvicorn", "main:app", "--host", "0.0.0.0"]
# Last, so that an edit changes only this layer.
COPY main.py .
